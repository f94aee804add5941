import { SystemClock } from "../../../src/core/async/clock.ts";
import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { WriteState } from "../../../src/dht/replica/write-state.ts";
import { S3Layout } from "../../../src/dht/storage/s3/layout.ts";
import { IDLE } from "../../support/fakes/unwired.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { FakeS3, failure } from "../../support/s3/fake-s3.ts";
import { BUCKET, FAKE_S3, placeOn, putObject, type S3Server, VERSITYGW } from "../../support/s3/s3-server.ts";
import { openS3 } from "../../support/s3/s3-under-test.ts";
import { bytesOf, listKeys, storeBlob } from "../../support/storage/store-blob.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

const running: FakeS3[] = [];
afterEach(async () => {
  for (const s3 of running.splice(0)) await s3.stop();
});

async function startFake(): Promise<FakeS3> {
  const s3 = await FakeS3.start(BUCKET);
  running.push(s3);
  return s3;
}

const COUNT = 3_500;

// Go Cask listed only the first 1,000 keys, ended at the first error, and supported one region and
// one endpoint.
describe.each([FAKE_S3, VERSITYGW])("a listing of 3,500 keys on $name", (kind) => {
  if (kind.missing !== null) {
    test.skip(`${kind.missing}`, () => undefined);
    return;
  }
  let server: S3Server;
  const layout = new S3Layout("a/prefix");
  const stored: Key[] = [];

  beforeAll(async () => {
    server = await kind.start();
    for (let i = 0; i < COUNT; i += 100) {
      const batch = Array.from({ length: 100 }, (_, j) => Buffer.from(`blob ${i + j}`));
      await Promise.all(batch.map((bytes) => putObject(server.client, layout.blob(keyOfBytes(bytes)), bytes)));
      stored.push(...batch.map(keyOfBytes));
    }
    stored.sort();
  }, 120_000);
  afterAll(() => server.stop());

  test("returns all of them in order under a prefix of several folders, and counts unrecognised objects without changing them", async () => {
    const foreign = ["blobs/sha1/README", "blobs/sha1/sub/file", `blobs/sha1/${"A".repeat(40)}`];
    for (const name of foreign) await putObject(server.client, `a/prefix/${name}`, Buffer.from("not ours"));
    await putObject(server.client, "a/prefix-of-another/blobs/sha1/file", Buffer.from("not ours"));
    const { backend } = await openS3(server.url, { prefix: layout.prefix, stateDir: await folders.make() });
    expect(await listKeys(backend)).toEqual(stored);
    const { foreign_objects, scrub_pass, requests } = backend.figures();
    expect(foreign_objects).toBe(3);
    const bytes = stored.length * 5 + Array.from({ length: COUNT }, (_, i) => String(i).length).reduce((a, b) => a + b);
    expect(scrub_pass).toEqual({ requests: COUNT + 8, bytes });
    expect(requests.list).toBeGreaterThanOrEqual(4);
    expect(await listKeys(backend, stored[1_234], stored[3_456])).toEqual(stored.slice(1_234, 3_456));
    await backend.close();
  }, 60_000);
});

test("a listing retries after an error, and continues while objects are added and deleted", async () => {
  const s3 = await startFake();
  const layout = new S3Layout("n");
  const keys = Array.from({ length: 2_500 }, (_, i) => keyOfBytes(Buffer.from(String(i)))).sort();
  for (const key of keys) s3.put(layout.blob(key), Buffer.from("x"));
  const timing = { attempts: 4, backoffMs: 1 };
  const { backend } = await openS3(s3.url, { prefix: "n", stateDir: await folders.make(), timing });
  let pages = 0;
  s3.fault = ({ query }) => {
    if (!query.has("list-type")) return undefined;
    pages++;
    if (pages === 2) {
      s3.objects.delete(layout.blob(keys[999] as Key)); // the last key of the previous page
      s3.put(layout.blob(keyOfBytes(Buffer.from("new"))), Buffer.from("x"));
    }
    return pages % 2 === 0 ? { answer: failure(503, "SlowDown") } : undefined;
  };
  const listed = await listKeys(backend);
  const isNew = (key: Key) => !keys.includes(key);
  expect(listed.filter((key) => !isNew(key))).toEqual(keys);
  expect([...listed].sort()).toEqual(listed);
  expect(backend.figures().retries).toBe(2);
  s3.fault = () => undefined;
  await backend.close();
});

test("the region and the endpoint are those of the settings", async () => {
  const s3 = await startFake();
  const place = placeOn(s3.url, "n", { region: "mars-north-1" });
  const { backend } = await openS3(s3.url, { prefix: "n", stateDir: await folders.make(), place });
  await storeBlob(backend, bytesOf(10));
  const signed = s3.requests.map(({ headers }) => headers.authorization ?? "");
  expect(signed.length).toBeGreaterThan(3);
  for (const each of signed) expect(each).toContain("/mars-north-1/s3/aws4_request");
  await backend.close();
});

// Go Cask reported 1 GB of free space for S3, which is below the default of CASK_KEEP_FREE.
test("unknown free space does not make the node read-only, whatever CASK_KEEP_FREE is", async () => {
  const s3 = await startFake();
  const { backend } = await openS3(s3.url, { prefix: "n", stateDir: await folders.make() });
  expect(await backend.space()).toEqual({ freeBytes: null, totalBytes: null });
  const clock = new SystemClock();
  const space = new WriteState({
    ...IDLE.writes,
    backend,
    keepFreeBytes: 2 ** 50,
    writeable: true,
    clock,
    log: silentLogger(),
  });
  await space.look(0);
  await space.admit(2 ** 40);
  expect(space).toMatchObject({ isWriteable: true, isLow: false, freeBytes: null, reason: null });
  await backend.close();
});
