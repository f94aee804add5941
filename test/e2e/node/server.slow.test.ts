import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { promisify } from "node:util";
import { freePorts } from "../../support/processes/free-ports.ts";
import { until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { sendSigned } from "../../support/s3/signed-request.ts";

const KEY = { name: "ops@example.com", secret: "p:a,s s-word" };
const folders = new TemporaryFolders();
let folder = "";
let s3 = "";
let pages = "";
let output = "";
let child: ChildProcess;
let ended: Promise<unknown[]>;
let errors = "";

async function start(): Promise<void> {
  const env = { MINIO_ROOT_USER: KEY.name, MINIO_ROOT_PASSWORD: KEY.secret, MINIO_DEFAULT_BUCKETS: "docs" };
  const words = ["minio", "server", folder, "--address", s3, `--console-address=${pages}`];
  child = spawn(process.execPath, ["dist/cli/cask.js", ...words], { env, stdio: ["ignore", "pipe", "pipe"] });
  child.stderr?.on("data", (chunk) => {
    errors += chunk;
  });
  child.stdout?.on("data", (chunk) => {
    output += chunk;
  });
  ended = once(child, "exit");
  await until("the server is live", async () => (await fetch(`http://${s3}/minio/health/live`)).ok);
}

function stop(): Promise<unknown[]> {
  child.kill("SIGTERM");
  return ended;
}

beforeAll(async () => {
  folder = await folders.make();
  [s3 = "", pages = ""] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  await start();
});
afterAll(async () => {
  await stop();
  await folders.removeAll();
});

test("the first lines name the data folder, the S3 endpoint, the console and the user, but not the password", async () => {
  await until("the user is named", async () => output.includes("Root user"));
  const messages = output
    .trim()
    .split("\n", 7)
    .map((line) => JSON.parse(line).msg);
  expect(messages).toEqual(
    expect.arrayContaining([`S3 API: http://${s3}`, `Console: http://${pages}`, `Root user: ${KEY.name}`]),
  );
  expect(messages).toContainEqual(expect.stringContaining(`the data is in ${folder}/.cask`));
  expect(output).not.toContain(KEY.secret);
});

test("the standard error has the ready line too", async () => {
  await until("the line is printed", async () => errors.includes("API:"));
  expect(errors).toContain(`S3 API: http://${s3}\n`);
});

test("a server is closed to strangers, and keeps files and added keys over a restart", async () => {
  expect((await sendSigned(`http://${s3}`, { method: "PUT", path: "/docs/a", body: "kept" }, KEY)).status).toBe(200);
  expect((await fetch(`http://${s3}/docs/a`)).status).toBe(403);
  const app = { name: "app", secret: "the-secret-of-app" };
  const body = JSON.stringify({ name: app.name, buckets: "docs", right: "read", key_secret: app.secret });
  const headers = { authorization: `Bearer ${KEY.secret}` };
  expect((await fetch(`http://${pages}/keys/`, { method: "POST", body, headers })).status).toBe(201);
  expect(await stop()).toEqual([0, null]);
  await start();
  expect((await sendSigned(`http://${s3}`, { method: "GET", path: "/docs/a" }, app)).body).toBe("kept");
});

test("the image's mc waits, checks the key, makes buckets, and refuses other commands", async () => {
  const env = { PATH: process.env["PATH"], MC_CONFIG_DIR: await folders.make() };
  const mc = (...words: string[]) => promisify(execFile)("sh", ["deploy/image/bin/mc", ...words], { env });
  await expect(mc("alias", "set", "s", `http://${s3}`, KEY.name, "wrong")).rejects.toThrow("SignatureDoesNotMatch");
  await mc("alias", "set", "s", `http://${s3}`, KEY.name, KEY.secret, "--api", "S3v4");
  expect((await mc("ready", "s")).stdout).toContain("is ready");
  await mc("mb", "--ignore-existing", "s/docs", "s/made");
  await expect(mc("mb", "s/made")).rejects.toThrow("BucketAlreadyOwnedByYou");
  await expect(mc("replicate", "ls", "s/made")).rejects.toThrow("stand-in");
});
