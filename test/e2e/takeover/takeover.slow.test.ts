import { execFileSync } from "node:child_process";
import * as fs from "node:fs";
import { Agent } from "node:https";
import { dirname, join } from "node:path";
import { S3 } from "@aws-sdk/client-s3";
import { loadConfig } from "../../../src/config/config.ts";
import { serverSettings } from "../../../src/config/minio/translation.ts";
import { TransientRefusal } from "../../../src/config/transient-refusal.ts";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { inspectDrive } from "../../../src/server/launch/layout/drive.ts";
import { MinioVolumes } from "../../../src/server/launch/minio-volumes.ts";
import { startNode } from "../../../src/server/node/start-node.ts";
import { allow, deny, policy } from "../../support/access/policies.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { spyLog } from "../../support/fakes/stub.ts";
import { Authority } from "../../support/processes/certificates.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { until } from "../../support/processes/processes.ts";
import { noise, record, versionsOf, Writer } from "../../support/takeover/sample.ts";
import { CASK, MINIO, Server, VARIABLES } from "../../support/takeover/server.ts";
import {
  at,
  check,
  contentOf,
  expectMinioCompat,
  filesIn,
  folders,
  newFolder,
  original,
  sample,
  statusOf,
  useMinioVolume,
  volume,
} from "../../support/takeover/volume-site.ts";

jest.setTimeout(180_000);

const PARTIAL = { CASK_TAKEOVER_PARTIAL: "true" };
const SECRET = { CASK_CLUSTER_SECRET: "a secret for tests" };

useMinioVolume();

function flipLastBit(file: string): void {
  const bytes = fs.readFileSync(file);
  fs.writeFileSync(file, bytes.fill((bytes.at(-1) as number) ^ 1, bytes.length - 1));
}

const refusal = (env = {}, ...flags: string[]) => refusalWith(2, env, ...flags);

/** The exit code is 1 if time may cure the refusal. */
async function refusalWith(exitCode: number, env = {}, ...flags: string[]): Promise<string> {
  const cask = await Server.launch(CASK, volume, env, ...flags);
  await until("cask exits or serves", async () => cask.child.exitCode !== null || cask.output.includes(" serves "));
  expect(cask.child.exitCode).toBe(exitCode);
  await cask.exited;
  return cask.output;
}

/** Begins a takeover in this process, so that a test can act between its steps. */
async function begin(more: Partial<ConstructorParameters<typeof MinioVolumes>[0]> = {}) {
  const ports = await freePorts(2);
  const words = [volume, `--address=127.0.0.1:${ports[0]}`, `--console-address=127.0.0.1:${ports[1]}`];
  const env = { ...VARIABLES, ...SECRET };
  const volumes = new MinioVolumes({
    clock: new SystemClock(),
    log: spyLog(),
    signal: new AbortController().signal,
    ...more,
  });
  const drive = await inspectDrive({ folder: volume, stateFolder: at(".cask"), url: "" });
  await volumes.begin([drive], loadConfig(serverSettings(words, env).env).config);
  return { volumes, ports, copy: () => volumes.copy(words, env).finally(() => volumes.close()) };
}

check("clients see what MinIO showed, and MinIO's files stay unchanged", async () => {
  const cask = await Server.start(CASK, volume, { MINIO_KMS_AUTO_ENCRYPTION: "on" });
  expect(cask.output).toContain("operator keeps the S3 permissions of consoleAdmin");
  expect(await record(cask)).toEqual(sample.seen);
  expect((await cask.send("PUT /empty/over-quota", noise(1_001))).status).toBeGreaterThanOrEqual(400);
  await expectMinioCompat(cask);
  await cask.stop();
  const ofMinio = Object.entries(contentOf(volume)).filter(([name]) => !name.startsWith(".cask"));
  expect(Object.fromEntries(ofMinio)).toEqual(contentOf(original));
});

check("MinIO can come back, and cask refuses to choose once MinIO has written", async () => {
  const first = await Server.start(CASK, volume);
  await first.send("DELETE /empty");
  await first.stop();
  expect(await record(await Server.start(MINIO, volume))).toEqual(sample.seen);
  await Server.stopAll();
  expect(await statusOf(await Server.start(CASK, volume), "/empty")).toBe(404);
  await Server.stopAll();
  await new Writer(await Server.start(MINIO, volume)).attach("idle", "readonly");
  await Server.stopAll();
  expect(await refusal()).toContain("MinIO and cask have different data");
  fs.rmSync(at(".minio.sys"), { recursive: true });
  expect(await statusOf(await Server.start(CASK, volume), "/empty")).toBe(404);
});

check("an interrupted copy resumes, and nothing serves it meanwhile", async () => {
  for (const steps of [60, 120, 150, 170]) {
    const stopper = new AbortController();
    const { copy } = await begin({ signal: stopper.signal });
    let rest = steps;
    stopper.signal.throwIfAborted = () => {
      if (--rest === 0) stopper.abort();
      if (stopper.signal.aborted) throw new Error("interrupted");
    };
    await expect(copy()).rejects.toThrow("the next start resumes");
  }
  await expect(startNode({ CASK_BACKEND: "disk", CASK_DISK_BACKEND_ROOT: at(".cask") })).rejects.toThrow(
    "unfinished copy",
  );
  fs.renameSync(at(".minio.sys"), at(".away"));
  expect(await refusalWith(1, {})).toContain("unfinished copy");
  fs.renameSync(at(".away"), at(".minio.sys"));
  expect(await record(await Server.start(CASK, volume, SECRET))).toEqual(sample.seen);
});

check("a MinIO that writes during the copy stops the start, and the outdated copy is discarded", async () => {
  const { copy } = await begin();
  const minio = await Server.start(MINIO, volume);
  await minio.send("PUT /docs/late", "late");
  const copying = copy();
  await expect(copying).rejects.toThrow(/MinIO is still running.*strategy: Recreate/);
  await expect(copying).rejects.not.toBeInstanceOf(TransientRefusal);
  await minio.send("DELETE /docs/cask.json");
  const seen = await record(minio);
  await minio.stop();
  fs.writeFileSync(at(".cask/notes.txt"), "");
  expect(await record(await Server.start(CASK, volume))).toEqual(seen);
  expect(fs.existsSync(at(".cask/notes.txt"))).toBe(true);
});

check("the status reports a MinIO that runs after the takeover, until its files are moved away", async () => {
  const cask = await Server.start(CASK, volume, { CASK_DISK_BACKEND_ROOT: join(dirname(volume), "elsewhere") });
  const isReported = async () => (await cask.cask("status").catch((end) => end)).stdout.includes("MinIO has run on");
  expect(await isReported()).toBe(false);
  const minio = await Server.start(MINIO, volume);
  await minio.send("PUT /docs/late", "late");
  await until("it is reported", isReported);
  await minio.stop();
  fs.renameSync(at(".minio.sys"), at(".away"));
  await until("the report ends", async () => !(await isReported()));
});

check("during a long copy the ports open after 20 seconds, and only liveness probes succeed", async () => {
  const clock = new ManualClock();
  const { volumes, ports } = await begin({ clock });
  const statuses = (path: string) =>
    Promise.all(
      ports.map((port) =>
        fetch(`http://127.0.0.1:${port}${path}`).then(
          ({ status }) => status,
          () => 0,
        ),
      ),
    );
  await clock.advance(19_999);
  expect(await statuses("/minio/health/live")).toEqual([0, 0]);
  expect(await refusalWith(1)).toContain("another process uses");
  await clock.advance(1);
  await until("both ports answer", async () => (await statuses("/minio/health/live")).join() === "200,200");
  for (const path of ["/minio/health/ready", "/readyz", "/site/public/a", "/"])
    expect(await statuses(path)).toEqual([503, 503]);
  expect(await (await fetch(`http://127.0.0.1:${ports[0]}/docs`)).text()).toMatch(/MinIO volume: checked \d+ objects/);
  await volumes.close();
});

check.each([
  ["too little space", { CASK_KEEP_FREE: `${2 ** 50}` }, /needs .* are free.*CASK_DISK_BACKEND_ROOT/s],
  ["a missing master key", { MINIO_KMS_SECRET_KEY: "" }, /master key main.*MINIO_KMS_SECRET_KEY/s],
  ["a wrong master key", { MINIO_KMS_SECRET_KEY: `main:${noise(32).toString("base64")}` }, /master key main/],
])("%s stops the start even with CASK_TAKEOVER_PARTIAL, and nothing is written", async (_what, env, message) => {
  expect(await refusal({ ...PARTIAL, ...env })).toMatch(message);
  expect(fs.existsSync(at(".cask"))).toBe(false);
});

check("a copy on another disk is not made again while that disk is missing", async () => {
  const env = { CASK_DISK_BACKEND_ROOT: await newFolder() };
  expect(await statusOf(await Server.start(CASK, volume, env), "/docs/SHA1")).toBe(200);
  await Server.stopAll();
  fs.rmSync(env.CASK_DISK_BACKEND_ROOT, { recursive: true });
  expect(await refusalWith(1, env)).toContain("Mount its disk");
  expect(await refusalWith(1, {})).toContain("CASK_DISK_BACKEND_ROOT");
});

/** MinIO accepts customer-provided keys only over TLS. */
async function putWithCustomerKey(Key: string): Promise<void> {
  const certs = await folders.make();
  const authority = new Authority(certs, "authority");
  const { cert, key } = authority.issue("minio");
  fs.renameSync(cert, join(certs, "public.crt"));
  fs.renameSync(key, join(certs, "private.key"));
  const minio = await Server.launch(MINIO, volume, {}, `--certs-dir=${certs}`);
  const s3 = new S3({
    endpoint: minio.url.replace("http", "https"),
    region: "us-east-1",
    credentials: minio.s3.config.credentials,
    requestHandler: { httpsAgent: new Agent({ ca: fs.readFileSync(authority.cert) }) },
  });
  const request = {
    Bucket: "docs",
    Key,
    Body: "a",
    SSECustomerAlgorithm: "AES256",
    SSECustomerKey: noise(32).toString("base64"),
  };
  await until("MinIO stores it", () => s3.putObject(request).then(Boolean, () => false));
  await minio.stop();
}

check("all that can't be kept is named at once, and left out only on request", async () => {
  await putWithCustomerKey("customer");
  // Without AES instructions, MinIO encrypts the policies below with ChaCha20.
  const writer = new Writer(await Server.start(MINIO, volume, { GODEBUG: "cpu.aes=off" }));
  const byTag = deny("GetObject", "site/*", { StringEquals: { "s3:ExistingObjectTag/secret": "yes" } });
  await writer.admin("add-canned-policy?name=by-tag", policy(allow("*", "*"), byTag));
  await writer.attach("shop", "web,by-tag");
  await Server.stopAll();
  fs.truncateSync(at("docs/SHA1/xl.meta"), 50);
  fs.writeFileSync(at("docs/stray.jpg"), "");
  fs.symlinkSync(join(original, "vault"), at("site/link"));
  fs.rmSync(at("docs/CRC32C/xl.meta"));
  execFileSync("mkfifo", [at("docs/CRC32C/xl.meta")]);
  flipLastBit(at(".minio.sys/config/iam/policydb/groups/readers.json/xl.meta"));
  const named = [
    /docs\/customer: .*SSE-C/,
    /docs\/SHA1: .*damaged/,
    /docs\/CRC32C/,
    /stray.jpg/,
    /site\/link/,
    /user shop: .*by-tag.*ExistingObjectTag/,
    /account OFSHOP/,
    /user member/,
  ];
  const outputs = [await refusal(), await refusal({}, "--dry-run")];
  expect(fs.existsSync(at(".cask"))).toBe(false);
  const cask = await Server.start(CASK, volume, PARTIAL);
  for (const output of [...outputs, fs.readFileSync(at(".cask/takeover-left-out.txt"), "utf8")])
    for (const name of named) expect(output).toMatch(name);
  for (const path of ["/docs/customer", "/docs/SHA1", "/site/link/held"]) expect(await statusOf(cask, path)).toBe(404);
  for (const name of ["shop", "OFSHOP", "member"]) expect(await statusOf(cask, "/site/private/a", name)).toBe(403);
  expect(await statusOf(cask, "/site/private/a", "operator")).toBe(200);
});

check(
  "bit rot stops the start, or leaves out a noncurrent version alone and a current one with its object",
  async () => {
    const dry = await Server.launch(CASK, volume, {}, "--dry-run");
    expect(await dry.exited).toBe(0);
    expect(dry.output).toEqual(expect.stringMatching(/Would copy 31 objects .* 5 buckets, 8 access keys.*are free/s));
    for (const name of filesIn(volume)) if (name.endsWith("part.3")) flipLastBit(at(name));
    flipLastBit(at("history/quick/xl.meta")); // the data of the latest version comes last
    for (const output of [await refusal({}, "--dry-run"), await refusal()])
      expect(output).toMatch(/docs\/parts.txt: .*bit rot.*history\/doc: |history\/doc: .*bit rot.*docs\/parts.txt: /s);
    const cask = await Server.start(CASK, volume, PARTIAL);
    const kept = (await versionsOf(cask, "history")).map(({ Key }) => Key);
    expect(kept.sort()).toEqual(["deleted", "deleted", "doc", "doc", "doc", "doc"]);
    expect((await cask.send("GET /history/doc")).bytes).toEqual(sample.uploaded.get("history/doc"));
    expect(fs.readFileSync(at(".cask/takeover-left-out.txt"), "utf8")).toMatch(/doc: the noncurrent version [\w-]{36}/);
    expect((await cask.s3.listMultipartUploads({ Bucket: "docs" })).Uploads).toBeUndefined();
  },
);
