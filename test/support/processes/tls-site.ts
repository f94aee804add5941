import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { request } from "node:https";
import { resolve } from "node:path";
import type { NodeProcess, Status } from "./processes.ts";
import { TemporaryFolders } from "./temporary-folder.ts";

export const CASK = `${process.execPath} ${resolve("dist/cli/cask.js")}`;
export const folders = new TemporaryFolders();

export const hasOpenssl = spawnSync("openssl", ["version"]).status === 0;
if (!hasOpenssl) console.log("tls.test: skipped, openssl is not installed");

export const secure = (url: string) => url.replaceAll("http://", "https://");

export function ask(
  node: NodeProcess,
  path: string,
  ca: string,
  body?: Buffer,
): Promise<{ status: number; bytes: Buffer }> {
  return new Promise((resolve, reject) => {
    const options = { ca: readFileSync(ca), method: body ? "POST" : "GET", agent: false as const };
    const outgoing = request(secure(node.url) + path, options, (incoming) => {
      const parts: Buffer[] = [];
      incoming.on("data", (part: Buffer) => parts.push(part)).on("error", reject);
      incoming.on("end", () => resolve({ status: incoming.statusCode ?? 0, bytes: Buffer.concat(parts) }));
    });
    outgoing.on("error", reject).end(body);
  });
}

export async function hasMet(node: NodeProcess, ca: string, count: number): Promise<boolean> {
  const { members } = JSON.parse((await ask(node, "/status/", ca)).bytes.toString()) as Status;
  return members.filter(({ state }) => state === "alive").length === count;
}

/** Needs the addresses 127.0.0.2 and 127.0.0.3, which only Linux has. */
export const testThePage = hasOpenssl && process.platform === "linux" ? test : test.skip;

/** Makes the certificates of docs/tls.md in a folder, and returns the page's other commands, for a console at `port`. */
export function followTlsPage(folder: string, port: string) {
  const page = readFileSync("docs/tls.md", "utf8").replaceAll("10.0.0.", "127.0.0.").replaceAll("9001", port);
  const blocks = [...page.matchAll(/```sh\n(.*?)```/gs)].map((match) => match[1]);
  const [authority = "", certificates = "", server = "", clients = "", expiry = ""] = blocks;
  const command = `cask() { ${CASK} "$@"; }`;
  const run = (commands: string) =>
    execFileSync("bash", ["-ec", `${command}\n${commands}`], { cwd: folder, encoding: "utf8", stdio: "pipe" });
  run(authority + certificates);
  return { run, server, clients, expiry: expiry.replace("/etc/cask/certs", "host1") };
}
