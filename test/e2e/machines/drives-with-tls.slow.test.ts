import { spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
} from "node:fs";
import { Agent } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { S3 } from "@aws-sdk/client-s3";
import { until } from "../../support/processes/processes.ts";
import { selfSigned, selfSignedFiles } from "../../support/self-signed.ts";
import { CASK, ROOT, Server } from "../../support/takeover/server.ts";

jest.setTimeout(120_000);

const Bucket = "docs";
const Body = randomBytes(3 * 2 ** 20);
let home: string;
let server: Server;
let s3: S3;

/** The certificate is self-signed, is not in `CAs/`, and names no host that leads to this machine. */
beforeEach(async () => {
  home = mkdtempSync(join(tmpdir(), "cask-tls-"));
  const certificates = join(home, "certs");
  const { cert, key } = selfSignedFiles("ecdsa");
  mkdirSync(certificates);
  copyFileSync(cert, join(certificates, "public.crt"));
  copyFileSync(key, join(certificates, "private.key"));
  // With this quorum, an upload shows that every drive is reached.
  const env = { CASK_WRITE_QUORUM: "3" };
  server = await Server.launch(CASK, join(home, "d{1...3}"), env, `--certs-dir=${certificates}`);
  s3 = new S3({
    endpoint: server.url.replace("http:", "https:"),
    region: "us-east-1",
    forcePathStyle: true,
    credentials: { accessKeyId: ROOT.name, secretAccessKey: ROOT.secret },
    requestHandler: { httpsAgent: new Agent({ ca: selfSigned("ecdsa").cert, servername: "files.example.test" }) },
  });
  await until("the server is ready", async () => server.output.includes("S3 API: https://"), 60_000);
  await s3.createBucket({ Bucket });
});

afterEach(async () => {
  s3.destroy();
  await Server.stopAll();
  rmSync(home, { recursive: true, force: true });
});

async function storeAndRead(Key: string): Promise<void> {
  await until("an upload succeeds", async () => Boolean(await s3.putObject({ Bucket, Key, Body })), 60_000);
  const read = await (await s3.getObject({ Bucket, Key })).Body?.transformToByteArray();
  expect(Body.equals(read as Uint8Array)).toBe(true);
}

test("several drives serve TLS without a host name, and without trusting their own certificate", async () => {
  await storeAndRead("first");
});

const onLinux = process.platform === "linux" ? test : test.skip; // it reads a node's variables from /proc

function nodePids(): number[] {
  const output = String(spawnSync("pgrep", ["-P", String(server.child.pid)]).stdout);
  return (output.match(/\d+/g) ?? []).map(Number);
}

function socketFolder(): string {
  const variables = readFileSync(`/proc/${nodePids()[0]}/environ`, "utf8");
  return /"folder":"([^"]+)"/.exec(variables)?.[1] as string;
}

onLinux("the server stops if other users get access to the folder of the sockets", async () => {
  const folder = socketFolder();
  chmodSync(folder, 0o777);
  try {
    expect(await server.exited).toBe(1);
    expect(server.output).toContain(`the server stops, because other users have got access to ${folder}`);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});

onLinux("the drives find each other after their sockets were deleted, and a stop removes the sockets", async () => {
  const folder = socketFolder();
  expect(readdirSync(folder)).toHaveLength(3);

  rmSync(folder, { recursive: true });
  process.kill(nodePids().at(-1) as number, "SIGKILL"); // so that it needs new connections
  await until("all sockets are back", async () => readdirSync(folder).length === 3, 60_000);
  await storeAndRead("second");

  await server.stop();
  expect(existsSync(folder)).toBe(false);
});
