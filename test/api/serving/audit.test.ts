import { existsSync, mkdtempSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { AuditFile } from "../../../src/api/serving/audit/audit-file.ts";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { until } from "../../support/processes/processes.ts";
import { FORM, nodeWithKeys } from "../../support/s3/node-with-keys.ts";
import { type Answered, sendSigned } from "../../support/s3/signed-request.ts";

const folder = mkdtempSync(join(tmpdir(), "cask-audit-"));
const path = join(folder, "audit.log");
const { boss, clientOf, newBucket, newKey, setVersioning, started } = nodeWithKeys({ CASK_AUDIT_LOG: path });
afterAll(() => rmSync(folder, { recursive: true }));

function linesIn(file: string): Array<Record<string, unknown>> {
  return readFileSync(file, "utf8")
    .split(/[\n\r\u0085\u2028]/)
    .slice(0, -1)
    .map((line) => JSON.parse(line));
}

async function linesOf({ headers }: Answered, count = 1) {
  const found = () =>
    linesIn(path).filter(({ request }) => request === (headers["x-amz-request-id"] ?? headers["x-cask-request-id"]));
  await until("the lines", async () => found().length >= count);
  return found();
}

test("a line has key, address, action, name, version, status and reason, on both ports", async () => {
  const bucket = await newBucket();
  const name = 'a"\n\u2028\u0085b';
  await setVersioning(bucket, "Enabled");
  const at = `/${bucket}/${encodeURIComponent(name)}`;
  const version = expect.stringMatching(/^\w{32}$/);
  const common = {
    key: "boss",
    address: "127.0.0.1",
    bucket,
    name,
    version,
    reason: expect.stringContaining("allowed by"),
  };
  for (const [method, action, status] of [
    ["PUT", "s3:PutObject", 200],
    ["GET", "s3:GetObject", 200],
  ]) {
    expect(await linesOf(await boss.s3(`${method} ${at}`))).toMatchObject([{ ...common, port: "s3", action, status }]);
    expect(await linesOf(await boss.http(`${method} /files${at}`))).toMatchObject([
      { ...common, port: "main", action, status },
    ]);
  }
  expect(await linesOf(await boss.http(`GET /files/${bucket}/?archive`), 2)).toMatchObject([
    { name, version },
    { status: 200 },
  ]);
});

test("each name of DeleteObjects has its own status and reason", async () => {
  const bucket = await newBucket();
  const { s3 } = await newKey(`${bucket}/own/`);
  const body = "<Delete><Quiet>true</Quiet><Object><Key>other</Key></Object><Object><Key>own/a</Key></Object></Delete>";
  const [refused, deleted, whole] = await linesOf(await s3(`POST /${bucket}?delete`, body), 3);
  const reason = expect.stringContaining("allowed by");
  expect(refused).toMatchObject({
    name: "other",
    status: 403,
    error: "AccessDenied",
    reason: "no statement allows it",
  });
  expect(deleted).toMatchObject({ name: "own/a", status: 204, action: "s3:DeleteObject", reason });
  expect(whole).toMatchObject({ operation: "DeleteObjects", status: 200, reason });
  expect(whole).not.toHaveProperty("name");
});

test("refusals, logins and operators are there, without a secret", async () => {
  const { http } = clientOf(null);
  const get = (name: string) =>
    sendSigned(started().s3Url, { method: "GET", path: "/docs/a" }, { name, secret: "wrong" });
  const cases: Array<[Answered, object]> = [
    [
      await get("boss"),
      { key: null, claimed_key: "boss", action: "s3:GetObject", name: "a", error: "SignatureDoesNotMatch" },
    ],
    [await get("secret-of-boss"), { key: null, status: 403 }],
    [await http("GET /files/docs/a?by=boss&until=1&signature=secret-of-link"), { key: null, name: "a", status: 403 }],
    [await http("POST /local/"), { key: null, status: 403 }],
    [
      await http("POST /login/", "name=boss&secret=secret-of-boss", { ...FORM, origin: started().url }),
      { key: "boss" },
    ],
    [
      await http("POST /keys/remove/", "name=old&secret=secret-of-boss", FORM),
      { key: "boss", action: "cask:Administer", subject: "old" },
    ],
  ];
  for (const [answer, line] of cases) expect(await linesOf(answer)).toMatchObject([line]);
  expect(readFileSync(path, "utf8")).not.toMatch(/secret-of|Signature=/);
});

describe("the file", () => {
  const fileAt = (name: string) => new AuditFile(join(folder, name), { clock: new SystemClock(), log: silentLogger() });

  test("stops the start if it can't be opened", async () => {
    await expect(fileAt("missing/log").start()).rejects.toMatchObject({ code: "BAD_CONFIG" });
  });

  test("does not continue a line that was cut", async () => {
    writeFileSync(join(folder, "cut"), '{"ti');
    const file = fileAt("cut");
    file.add({});
    await until("two lines", async () => /^\{"ti\n\{.*\}\n$/.test(readFileSync(join(folder, "cut"), "utf8")));
    await file.stop();
  });

  if (!existsSync("/dev/full")) console.log("audit: the full disk is skipped, there is no /dev/full");
  (existsSync("/dev/full") ? test : test.skip)("drops and counts lines on a full disk, and says so later", async () => {
    const full = join(folder, "full");
    const file = fileAt("full");
    symlinkSync("/dev/full", full);
    for (let i = 0; i < 100; i++) file.add({ text: "x".repeat(100_000) });
    await until("the error", async () => file.status().error !== null);
    renameSync(full, `${full}.1`);
    file.reopen();
    await until("the lines", async () => linesIn(full).length === 43);
    await file.stop();
    expect(linesIn(full).at(-1)).toMatchObject({ dropped: 58 });
    expect(file.status()).toEqual({ dropped: 58, dropped_seconds_ago: expect.any(Number), error: null });
  });
});
