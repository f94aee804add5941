/** Each test opens a fresh copy of a data folder of commit 23d609a1. `test/fixtures/write-data-folder.ts` wrote it. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { brotliDecompressSync } from "node:zlib";
import { SystemClock } from "../../../src/core/async/clock.ts";
import type { WorkerStatus } from "../../../src/core/async/worker.ts";
import { SYSTEM_BUCKET } from "../../../src/model/metadata/object-version.ts";
import { PROPOSAL_ID } from "../../../src/model/metadata/store/decisions.ts";
import { LIVE } from "../../../src/model/metadata/store/format/stored-row.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { spyLog } from "../../support/fakes/stub.ts";
import { WebhookReceiver } from "../../support/fakes/webhook-receiver.ts";
import { clientOf, type SavedFolder, SSE, SSE_C, settingsFor } from "../../support/metadata/saved-folder.ts";
import { until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { sendRaw } from "../../support/s3/signed-request.ts";
import { unpackFolder } from "../../support/storage/packed-folder.ts";

const fixture = brotliDecompressSync(readFileSync("test/fixtures/data-folder-23d609a1.json.br"));
const { stoppedMs, purgedAt, directories, files, ids, responses }: SavedFolder = JSON.parse(fixture.toString());

/** Starts five minutes after the old server stopped, when no lock, hold or upload has expired. */
class ResumedClock extends SystemClock {
  private readonly offsetMs = stoppedMs + 300_000 - this.nowMs();

  override wallMs(): number {
    return Math.floor(this.nowMs() + this.offsetMs);
  }
}

const clock = new ResumedClock();
const folders = new TemporaryFolders();
let folder: string;
let webhook: WebhookReceiver;
let log: ReturnType<typeof spyLog>;
let node: StartedNode | undefined;

const running = () => node as StartedNode;
const client = (accessKey: string) => clientOf(running, accessKey, () => clock.wallMs());
const { s3, main } = client("admin");
const json = async (path: string) => JSON.parse((await main("GET", path)).body);
const anonymous = (path: string) => sendRaw(running().s3Url, { method: "GET", path });

async function start(settings: Record<string, string> = {}): Promise<void> {
  node = await startNode({ ...settingsFor(folder, webhook.url), ...settings }, { clock, log });
}

async function stop(): Promise<void> {
  await node?.stop();
  node = undefined;
}

/** Returns the row ids of the live records with this prefix. The node must not be running. */
function recordIds(prefix: string): unknown[] {
  const db = new DatabaseSync(join(folder, "files.sqlite"));
  const sql = "SELECT id FROM versions WHERE bucket = ? AND state = ? AND name GLOB ? ORDER BY id";
  const rows = db.prepare(sql).all(SYSTEM_BUCKET, LIVE, `${prefix}*`);
  db.close();
  return Array.from(rows, ({ id }) => id);
}

beforeEach(async () => {
  folder = await folders.make();
  unpackFolder({ directories, files }, folder);
  log = spyLog();
  webhook = new WebhookReceiver();
  await webhook.start();
});

afterEach(async () => {
  await stop();
  webhook.stop();
  await folders.removeAll();
  expect([log.warn, log.error, log.fatal].flatMap(({ mock }) => mock.calls.map(([, message]) => message))).toEqual([]);
});

test("the fixture contains each kind of record", () => {
  const prefixes = `buckets/ bucket-acl/ bucket-policy/ bucket-public-block/ bucket-ownership/ bucket-versioning/
    bucket-lock/ bucket-lifecycle/ bucket-encryption/ bucket-tags/ bucket-quota/ bucket-keep/ bucket-ttl/
    bucket-max-bytes/ bucket-cors/ keys/ key-secrets/ key-policies/ key-disabled/ policies/ encryption-keys/
    encryption-of-all event-rules/ registers/events- registers/born sidecars/ parts/ blobs/ purged-files
    backups/last backups/running/`.split(/\s+/);
  expect(prefixes.filter((prefix) => recordIds(prefix).length === 0)).toEqual([]);
  expect(recordIds("")).toContain(PROPOSAL_ID);
});

test("settings, versions, uploads, access keys and policies read as they did on the old server", async () => {
  await start();
  for (const [path, body] of Object.entries(responses.s3)) {
    // Grantees have gained an element that repeats their type.
    const expected = body.replaceAll(/(xsi:type="(\w+)">.*?)<\/Grantee>/g, "$1<Type>$2</Type></Grantee>");
    expect((await s3("GET", path)).body).toBe(expected);
  }
  for (const [path, body] of Object.entries(responses.main)) expect(await json(path)).toMatchObject(JSON.parse(body));
});

test("bucket settings apply to new requests", async () => {
  // Otherwise the master key would encrypt the object, whatever the bucket says.
  await start({ CASK_ENCRYPT_ALL: "false" });
  expect((await anonymous("/data/open/a")).body).toBe("open/a");
  expect((await anonymous("/data/open/denied")).code).toBe("AccessDenied");
  await s3("PUT", "/public/a", "public");
  expect((await anonymous("/public/a")).body).toBe("public");
  await until("encrypt-all has ended", async () => (await main("POST", "/", "a blob")).status === 200);
  await s3("PUT", "/settings/logs/a", "a");
  const { headers } = await s3("GET", "/settings/logs/a", "", { origin: "https://app.example" });
  expect(headers).toMatchObject({
    [SSE]: "AES256",
    "access-control-allow-origin": "https://app.example",
    "x-amz-expiration": expect.stringContaining('rule-id="logs"'),
  });
  expect((await s3("PUT", "/settings/a", "a", { "x-amz-acl": "public-read" })).code).toBe(
    "AccessControlListNotSupported",
  );
  const publicPolicy = responses.s3["/data?policy"]?.replaceAll(":data/", ":settings/");
  expect((await s3("PUT", "/settings?policy", publicPolicy)).code).toBe("AccessDenied");
  expect((await s3("PUT", "/limits/small", "a")).headers).toHaveProperty("x-amz-expiration");
  expect((await s3("PUT", "/limits/large", "a".repeat(101))).code).toMatch(/Quota/);
});

test("access keys keep their permissions, and an attached Deny denies", async () => {
  await start();
  const reads = (accessKey: string) =>
    Promise.all(["/data/once", "/data/secret/a"].map(async (path) => (await client(accessKey).s3("GET", path)).status));
  expect(await reads("plain")).toEqual([200, 200]);
  expect(await reads("scoped")).toEqual([403, 200]);
  expect(await reads("attached")).toEqual([200, 403]);
  expect(await reads("disabled")).toEqual([403, 403]);
});

test("encrypted objects decrypt", async () => {
  await start();
  const headers = { [SSE]: "AES256" };
  expect(await s3("GET", "/data/sse-s3")).toMatchObject({ body: "under the master key", headers });
  expect(await s3("GET", "/data/encrypt-all")).toMatchObject({ body: "encrypted by default", headers });
  expect((await s3("GET", "/data/sse-c", "", SSE_C)).body).toBe("under the customer's key");
  expect((await s3("GET", "/data/sse-c")).status).toBe(400);
});

// A single node would silently replace these records if it could not read them, so only their rows can tell.
test("the confirmed encryption keys and encrypt-all are used without being written again", async () => {
  const before = recordIds("encryption-");
  await start({ CASK_ENCRYPT_ALL: "true" });
  expect((await s3("PUT", "/data/a", "a")).headers[SSE]).toBe("AES256");
  expect((await s3("PUT", "/data/b", "b", SSE_C)).status).toBe(200);
  await stop();
  expect(recordIds("encryption-")).toEqual(before);
});

test("the webhook gets exactly its backlog", async () => {
  await start();
  await until("the backlog is delivered", async () => (await json("/webhooks/")).queues[0]?.backlog === 0);
  await stop();
  expect(webhook.accepted.map(({ EventName, Key }) => `${EventName} ${Key}`).sort()).toEqual([
    "s3:ObjectCreated:Put events/pending-1",
    "s3:ObjectCreated:Put events/pending-2",
    "s3:ObjectRemoved:Delete events/sent-1",
  ]);
});

test("a delete marker hides the versions of its object until it is deleted", async () => {
  await start();
  expect((await s3("GET", "/versions/a")).code).toBe("NoSuchKey");
  expect((await s3("GET", `/versions/a?versionId=${ids.oldVersion}`)).body).toBe("one");
  await s3("DELETE", `/versions/a?versionId=${ids.marker}`);
  expect((await s3("GET", "/versions/a")).body).toBe("two");
});

test("a locked version can't be deleted, and new versions get the default retention", async () => {
  await start();
  expect((await s3("DELETE", `/locked/a?versionId=${ids.lockedVersion}`)).code).toBe("AccessDenied");
  await s3("PUT", "/locked/b", "b");
  expect((await s3("GET", "/locked/b")).headers["x-amz-object-lock-mode"]).toBe("COMPLIANCE");
});

test("the unfinished multipart upload completes", async () => {
  await start({ CASK_ENCRYPT_ALL: "true" });
  const part = `<Part><PartNumber>1</PartNumber><ETag>${ids.partEtag}</ETag></Part>`;
  await s3(
    "POST",
    `/data/multipart?uploadId=${ids.upload}`,
    `<CompleteMultipartUpload>${part}</CompleteMultipartUpload>`,
  );
  expect((await s3("GET", "/data/multipart")).body).toBe("a part");
});

test("conditional writes continue after the chosen proposal", async () => {
  await start();
  expect((await s3("PUT", "/data/once", "second", { "if-none-match": "*" })).status).toBe(412);
  const { body, headers } = await s3("GET", "/data/once");
  expect(body).toBe("first");
  expect((await s3("PUT", "/data/once", "second", { "if-match": String(headers["etag"]) })).status).toBe(200);
});

test("the deleted bucket, the deleted blob and the purged object stay deleted", async () => {
  await start();
  expect((await s3("GET", "/deleted")).code).toBe("NoSuchBucket");
  expect((await main("GET", `/file/${ids.blob}/`)).status).toBe(410);
  expect((await main("POST", "/files/data/purged?undelete")).status).toBe(404);
  expect((await main("POST", "/files/data/recoverable?undelete")).status).toBe(201);
  expect((await json("/files/public/?versions")).kept_since).toBe(purgedAt);
});

test("the status reports the last backup", async () => {
  await start();
  expect((await json("/status/")).last_backup).toMatchObject({ problems: 2, every_seconds: 86_400, overdue: false });
});

test("the hold of a running backup keeps deleted objects until it is released", async () => {
  const statusAfterGarbageCollection = async () => {
    await start({ CASK_FILES_KEEP: "1s" });
    const hasRun = ({ name, state, steps }: WorkerStatus) => name === "removal" && state === "waiting" && steps > 0;
    await until("garbage is collected", async () => (await json("/status/")).workers.some(hasRun));
    return (await main("GET", `/files/data/recoverable?version_id=${ids.deletedVersion}`)).status;
  };
  expect(await statusAfterGarbageCollection()).toBe(200);
  await main("POST", "/backup-state/", { id: "current", state: "failed" });
  await stop();
  expect(await statusAfterGarbageCollection()).toBe(404);
});
