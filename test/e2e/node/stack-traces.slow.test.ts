import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { pathToFileURL } from "node:url";
import { freePorts } from "../../support/processes/free-ports.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

/** Runs `fault` with an `error` from the line in which a node subscribes to SIGHUP. Returns all output. */
async function serverWith(fault: string): Promise<string> {
  const preload = `process.on("newListener", (name) => {
    const error = new Error("injected");
    if (name === "SIGHUP" && error.stack.includes("at main")) { ${fault} }
  });`;
  const [s3, pages] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const server = ["dist/cli/cask.js", "server", await folders.make(), `--address=${s3}`, `--console-address=${pages}`];
  const env = { MINIO_ROOT_USER: "operator", MINIO_ROOT_PASSWORD: "the-secret-of-root" };
  const args = [`--import=data:text/javascript,${encodeURIComponent(preload)}`, ...server];
  return spawnSync(process.execPath, args, { env, encoding: "utf8", timeout: 20_000 }).output.join("");
}

const LOGGED = `import("${pathToFileURL("dist/core/log.js")}").then(({ createLogger, LogRing }) => {
  createLogger({ level: "info", ring: new LogRing() }).error({ err: error }, "failed");
  process.kill(process.pid);
})`;

test.each([
  ["a failed start", "throw error"],
  ["an uncaught exception", "setImmediate(() => { throw error; })"],
  ["an unhandled rejection", "Promise.reject(error)"],
  ["a logged error", LOGGED],
])("the stack trace of %s in cask server names the source file and line", async (_name, fault) => {
  const source = "src/server/node/run-node.ts";
  const lines = readFileSync(source, "utf8").split("\n");
  const line = lines.findIndex((text) => text.includes('process.on("SIGHUP"')) + 1;
  expect(await serverWith(fault)).toContain(`${source}:${line}:`);
});
