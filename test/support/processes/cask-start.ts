import { spawn } from "node:child_process";
import { once } from "node:events";
import { PROJECT_ROOT } from "../rules/source-files.ts";
import { freePorts } from "./free-ports.ts";
import { INHERITED } from "./processes.ts";
import { TemporaryFolders } from "./temporary-folder.ts";

export const folders = new TemporaryFolders();

export async function start(args: readonly string[], env: NodeJS.ProcessEnv = {}) {
  const cwd = await folders.make();
  const [CASK_PORT, CASK_S3_API_PORT, CASK_GOSSIP_PORT] = (await freePorts(3)).map(String);
  const child = spawn(process.execPath, [`${PROJECT_ROOT}/dist/cli/cask.js`, "--json", "start", ...args], {
    cwd,
    env: { ...INHERITED, CASK_PORT, CASK_S3_API_PORT, CASK_GOSSIP_PORT, CASK_REPLICATION: "2", ...env },
  });
  let notes = "";
  child.stderr.on("data", (chunk) => {
    notes += chunk;
  });
  const [line] = await Promise.race([once(child.stdout, "data"), once(child, "exit").then(() => [""])]);
  return { cwd, child, notes: () => notes, ...(JSON.parse(String(line) || "{}") as { nodes: { url: string }[] }) };
}
