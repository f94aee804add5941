import { execFile } from "node:child_process";
import { dirname } from "node:path";

const TIMEOUT_MS = 30_000;

const COMPARE_DEVICES = `
  const deviceOf = (path) => fs.statSync(path, { throwIfNoEntry: false })?.dev;
  const [data, target, parent] = process.argv.slice(1).map(deviceOf);
  data !== undefined && data === (target ?? parent);
`;

/**
 * Whether a target folder, which need not exist yet, is known to be on the device of the data folder. Another process
 * finds that out, because a hanging mount would block one of the threads that serve the disks.
 */
export function isOnSameDevice(dataFolder: string, target: string): Promise<boolean> {
  const args = ["--print", COMPARE_DEVICES, "--", dataFolder, target, dirname(target)];
  return new Promise((resolve) => {
    execFile(process.execPath, args, { timeout: TIMEOUT_MS, killSignal: "SIGKILL" }, (_error, output) =>
      resolve(output.includes("true")),
    );
  });
}
