import { readdir } from "node:fs/promises";
import { join } from "node:path";
import { keyOfBytes } from "../../../src/core/key.ts";
import type { Generation } from "../../../src/dht/storage/backend.ts";
import { JumpingClock } from "../../support/fakes/jumping-clock.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { type FakeObject, FakeS3, failure } from "../../support/s3/fake-s3.ts";
import { BUCKET } from "../../support/s3/s3-server.ts";
import { openS3 } from "../../support/s3/s3-under-test.ts";
import { bytesOf, fetchBlob, storeBlob } from "../../support/storage/store-blob.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

const SETTLE_MS = 60_000;
const TIMING = { attemptMs: 10_000, changeMs: 10_000, attempts: 2, backoffMs: 1, deleteSettleMs: SETTLE_MS };
/** Longer than both attempts, but shorter than the wait for late deletes. */
const LATE_MS = 40_000;
const bytes = bytesOf(5_000, 1);
const key = keyOfBytes(bytes);
const NAME = `n/blobs/sha1/${key.slice(5)}`;

let s3: FakeS3;
let clock: JumpingClock;
beforeEach(async () => {
  clock = new JumpingClock();
  s3 = await FakeS3.start(BUCKET);
});
afterEach(() => s3.stop());

async function open(stateDir: string) {
  return (await openS3(s3.url, { prefix: "n", stateDir, timing: TIMING, clock })).backend;
}

/**
 * Accepts deletes without responding, and executes each much later, as if it had been held up in the
 * network. `onHeld`: called for each.
 */
function holdDeletes(onHeld: () => void): void {
  s3.fault = ({ method, name }) => {
    if (method !== "DELETE" || name !== NAME) return undefined;
    clock.timer(LATE_MS, () => s3.objects.delete(NAME));
    setImmediate(onHeld);
    return { never: "undone" };
  };
}

test("a delayed delete never removes a newer object, because a put of the same bytes waits until none can be pending", async () => {
  const backend = await open(await folders.make());
  await storeBlob(backend, bytes);
  const { generation } = (await backend.stat(key)) as { generation: Generation };
  holdDeletes(() => clock.jump(TIMING.changeMs));
  const deleting = backend.delete(key, generation);
  const storing = storeBlob(backend, bytes);
  expect(await deleting).toBe(true);
  expect((await storing).outcome).toBe("stored");
  s3.fault = () => undefined;
  clock.jump(LATE_MS);
  expect((await fetchBlob(backend, key))?.equals(bytes)).toBe(true);
  await backend.close();
});

/**
 * Starts a process that is killed while its delete of the blob is pending. The delete takes effect
 * later.
 */
async function endOverDelete(stateDir: string): Promise<Generation> {
  const first = await open(stateDir);
  await storeBlob(first, bytes);
  const { generation } = (await first.stat(key)) as { generation: Generation };
  const held = Promise.withResolvers<void>();
  holdDeletes(held.resolve);
  const deleting = first.delete(key, generation).catch((error: { code: string }) => error.code);
  await held.promise;
  expect(await readdir(join(stateDir, "deleting"))).toEqual([key.slice(5)]);
  const closed = first.close(); // nothing is tried again, as after a kill
  clock.jump(TIMING.changeMs);
  await closed;
  expect(await deleting).toBe("STORAGE_FAILED");
  s3.fault = () => undefined;
  return generation;
}

test("a delayed delete never removes a newer object after the node was killed, because it is recorded on disk", async () => {
  const stateDir = await folders.make();
  await endOverDelete(stateDir);
  const second = await open(stateDir);
  const other = bytesOf(10, 2);
  const begunMs = clock.jumpedMs;
  await storeBlob(second, other);
  expect(clock.jumpedMs).toBe(begunMs); // other keys are not delayed
  await storeBlob(second, bytes);
  expect(clock.jumpedMs - begunMs).toBeGreaterThan(LATE_MS);
  clock.jump(LATE_MS);
  expect((await fetchBlob(second, key))?.equals(bytes)).toBe(true);
  expect(await readdir(join(stateDir, "deleting"))).toEqual([]);
  await second.close();
});

test("a quarantine waits for pending deletes too, because the replica could disappear between the check and the move", async () => {
  const stateDir = await folders.make();
  const generation = await endOverDelete(stateDir);
  const second = await open(stateDir);
  s3.fault = ({ headers }) => {
    if (headers["x-amz-copy-source"] !== undefined) s3.objects.delete(NAME);
    return undefined;
  };
  expect(await second.quarantine(key, generation)).toBe(false);
  expect(await second.stat(key)).toBeNull();
  expect(await second.isQuarantined(key)).toBe(false);
  await second.close();
});

test("a delayed put never brings back a deleted object, because the deletion waits for it", async () => {
  const backend = await open(await folders.make());
  let stored: FakeObject | undefined;
  let isHeld = false;
  s3.fault = ({ method, name }) => {
    if (isHeld || method !== "PUT" || name !== NAME) return undefined;
    isHeld = true;
    clock.timer(LATE_MS, () => s3.objects.set(NAME, stored as FakeObject));
    setImmediate(() => clock.jump(2 * TIMING.changeMs)); // longer for a body
    return { never: "undone" };
  };
  await storeBlob(backend, bytes);
  stored = s3.objects.get(NAME);
  const { generation } = (await backend.stat(key)) as { generation: Generation };
  expect(await backend.delete(key, generation)).toBe(true);
  clock.jump(LATE_MS);
  expect(await backend.stat(key)).toBeNull();
  await backend.close();
});

test("a corrupt replica stays where it is if it can't be copied to quarantine", async () => {
  const backend = await open(await folders.make());
  await storeBlob(backend, bytes);
  const { generation } = (await backend.stat(key)) as { generation: Generation };
  s3.fault = ({ headers }) =>
    headers["x-amz-copy-source"] === undefined ? undefined : { answer: failure(403, "AccessDenied") };
  await expect(backend.quarantine(key, generation)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
  expect(await backend.stat(key)).not.toBeNull();
  await backend.close();
});

test("a response from S3 itself, even SlowDown, ends a delete without a wait", async () => {
  const backend = await open(await folders.make());
  await storeBlob(backend, bytes);
  const { generation } = (await backend.stat(key)) as { generation: Generation };
  s3.fault = ({ method }) => (method === "DELETE" ? { answer: failure(503, "SlowDown") } : undefined);
  await expect(backend.delete(key, generation)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
  expect(clock.jumpedMs).toBeLessThan(SETTLE_MS / 2);
  expect(await backend.stat(key)).not.toBeNull();
  await backend.close();
});

test.each([
  { habit: "obeys", conditionCount: 2, noticeCount: 0 },
  { habit: "wantsBareEtags", conditionCount: 3, noticeCount: 0 },
  { habit: 412, conditionCount: 2, noticeCount: 1 },
  { habit: 501, conditionCount: 2, noticeCount: 1 },
] as const)("deletes have the strongest condition that a server takes: $habit", async (expected) => {
  const stateDir = await folders.make();
  const { backend, notices } = await openS3(s3.url, { prefix: "n", stateDir, timing: TIMING, clock });
  s3.conditions = expected.habit;
  for (let round = 0; round < 2; round++) {
    await storeBlob(backend, bytes);
    const { generation } = (await backend.stat(key)) as { generation: Generation };
    expect(await backend.delete(key, generation)).toBe(true);
    expect(s3.objects.has(NAME)).toBe(false);
  }
  const conditional = s3.requests.filter(({ method, headers }) => method === "DELETE" && headers["if-match"]);
  expect(conditional).toHaveLength(expected.conditionCount);
  expect(notices).toEqual(
    Array(expected.noticeCount).fill(expect.stringContaining("does not support conditional deletes")),
  );
  await backend.close();
});

test("a delete spares an object that another program has written since the node looked", async () => {
  const backend = await open(await folders.make());
  await storeBlob(backend, bytes);
  const { generation } = (await backend.stat(key)) as { generation: Generation };
  s3.fault = ({ method }) => void (method === "DELETE" && s3.put(NAME, Buffer.from("other")));
  await backend.delete(key, generation);
  expect(s3.objects.get(NAME)?.bytes.toString()).toBe("other");
  await backend.close();
});

test("in a bucket that keeps all versions, only current objects use space", async () => {
  s3.versions = new Set();
  const { backend } = await openS3(s3.url, { prefix: "n", stateDir: await folders.make(), timing: TIMING });
  await storeBlob(backend, bytes);
  await storeBlob(backend, bytesOf(10));
  const { generation } = (await backend.stat(key)) as { generation: Generation };
  expect(await backend.delete(key, generation)).toBe(true);
  await backend.close(); // writes the lease again
  expect([...s3.versions].sort()).toEqual([...s3.objects.values()].map(({ version }) => version).sort());
});
