import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { freePorts } from "../../support/processes/free-ports.ts";
import { until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { sendSigned } from "../../support/s3/signed-request.ts";

const KEY = { name: "operator", secret: "a-long-secret" };
const folders = new TemporaryFolders();
let stop: () => Promise<unknown>;
afterAll(async () => {
  await stop();
  await folders.removeAll();
});

test("one address serves the files of three disks, also without the first, and uses it again when it is replaced", async () => {
  const folder = await folders.make();
  const [port] = await freePorts(1);
  const url = `http://127.0.0.1:${port}`;
  const send = (method: string, path: string, body = "") =>
    sendSigned(url, { method, path, body, headers: { connection: "close" } }, KEY);
  let log = "";
  const start = async () => {
    const env = { MINIO_ROOT_USER: KEY.name, MINIO_ROOT_PASSWORD: KEY.secret, MINIO_DEFAULT_BUCKETS: "docs" };
    const words = ["server", `${folder}/disk{1...3}`, "--address", `127.0.0.1:${port}`];
    const child = spawn(process.execPath, ["dist/cli/cask.js", ...words], { env });
    for (const output of [child.stdout, child.stderr]) output.on("data", (text) => (log += text));
    const ended = once(child, "close");
    stop = () => Promise.all([child.kill("SIGTERM"), ended]).then(([, [code]]) => code);
    await until("the server is ready", async () => (await fetch(`${url}/minio/health/ready`)).ok, 60_000);
  };
  await start();
  for (const name of "abc") expect((await send("PUT", `/docs/${name}`, name)).status).toBe(200);
  expect(await stop()).toBe(0);
  const [greeting = "none"] = /node disk1\S+ serves/.exec(log) ?? [];

  rmSync(`${folder}/disk1`, { recursive: true });
  writeFileSync(`${folder}/disk1`, "no folder");
  await start();
  expect((await send("PUT", "/docs/d", "d")).status).toBe(200);
  for (const name of "abcd") expect((await send("GET", `/docs/${name}`)).body).toBe(name);
  expect(log).toContain("disk1 can't be used");

  log = "";
  rmSync(`${folder}/disk1`);
  await until("the missing drive is reported", async () => log.includes("disk1 is missing"), 60_000);
  mkdirSync(`${folder}/disk1`);
  await until("the new disk has the node of the old one", async () => log.includes(greeting), 60_000);
  for (const name of "abcd") expect((await send("GET", `/docs/${name}`)).body).toBe(name);
}, 180_000);
