import { execFile } from "node:child_process";
import { INHERITED, until } from "../processes/processes.ts";
import { CASK, ROOT, type Server } from "../takeover/server.ts";

interface CommandEnd {
  readonly code: number;
  readonly output: string;
}

/** Without credentials or a region, the SDK would ask the metadata service of the machine that runs the tests. */
export const NO_METADATA_SERVICE = { AWS_EC2_METADATA_DISABLED: "true" };

/** Runs a `cask` command line in a shell that has only CASK_URL and CASK_TOKEN, as docs/single-server.md sets it up. */
export function inShell(server: Server, line: string, moreVariables = {}): Promise<CommandEnd> {
  const env = {
    ...INHERITED,
    ...NO_METADATA_SERVICE,
    CASK_URL: server.consoleUrl,
    CASK_TOKEN: ROOT.secret,
    ...moreVariables,
  };
  const script = `cask() { "${CASK.join('" "')}" "$@"; }; ${line} 2>&1`;
  return new Promise((resolve) => {
    execFile("sh", ["-c", script], { env }, (error, output) =>
      resolve({ code: error ? Number(error.code) : 0, output }),
    );
  });
}

/** Like `inShell`, for a command that must succeed. Returns its output. */
export async function succeeding(server: Server, line: string, moreVariables = {}): Promise<string> {
  const { code, output } = await inShell(server, line, moreVariables);
  if (code !== 0) throw new Error(`${line} has exited with ${code}: ${output}`);
  return output;
}

/** Waits until a notice of the status matches, and returns its text. */
export async function untilNotice(server: Server, pattern: RegExp): Promise<string> {
  const headers = { authorization: `Bearer ${ROOT.secret}` };
  let found: string | undefined;
  const isShown = async () => {
    const response = await fetch(`${server.consoleUrl}/status/?notices`, { headers });
    const { notices } = (await response.json()) as { notices: { text: string }[] };
    found = notices.find(({ text }) => pattern.test(text))?.text;
    return found !== undefined;
  };
  await until(`a notice matches ${pattern}`, isShown, 60_000);
  return found as string;
}

/** Returns the first command in a message that begins with these words. */
export function commandIn(message: string, beginning: string): string {
  const command = new RegExp(`"(${beginning}[^"]*)"`).exec(message)?.[1];
  if (command === undefined) throw new Error(`"${beginning}" is not advised in: ${message}`);
  return command;
}

/** Returns the options of each state that a restore offers, in the printed order. */
export function offeredIn(message: string): string[] {
  return [...message.matchAll(/^ {2}(--snapshot .*?) {2}/gm)].map(([, options]) => options as string);
}
