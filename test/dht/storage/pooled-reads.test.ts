import { SystemClock } from "../../../src/core/async/clock.ts";
import { RateLimit } from "../../../src/core/async/rate-limit.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { KIB } from "../../../src/core/limits.ts";
import { memorySizes } from "../../../src/core/memory/budget.ts";
import { isPooled, releaseBuffer } from "../../../src/core/memory/buffer-pool.ts";
import { SystemRandom } from "../../../src/core/random.ts";
import { LocalPeer } from "../../../src/dht/replica/local-peer.ts";
import { DiskBackend } from "../../../src/dht/storage/disk/disk-backend.ts";
import { readPooled } from "../../../src/dht/storage/fs/read-range.ts";
import { RECORD_HEADER_BYTES } from "../../../src/dht/storage/segments/record-format.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { stub } from "../../support/fakes/stub.ts";
import { IDLE } from "../../support/fakes/unwired.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { bytesOf, storeBlob } from "../../support/storage/store-blob.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

test("the quick read of a record above 68 KiB uses a pooled buffer", async () => {
  const root = await folders.make();
  const clock = new SystemClock();
  const random = new SystemRandom();
  const options = { root, clock, random, onNotice: jest.fn(), compactionRate: new RateLimit(1, clock) };
  const backend = await DiskBackend.open({ ...options, segmentBlobMaxBytes: 256 * KIB });
  const pooled: boolean[] = [];
  for (const recordBytes of [68 * KIB, 68 * KIB + 1, 256 * KIB]) {
    const bytes = bytesOf(recordBytes - RECORD_HEADER_BYTES);
    await storeBlob(backend, bytes);
    const read = (await backend.tryReadSmall(keyOfBytes(bytes)))?.bytes as Buffer;
    expect(read.equals(bytes)).toBe(true);
    pooled.push(isPooled(read));
    releaseBuffer(read);
  }
  await backend.close();
  expect(pooled).toEqual([false, true, true]);
});

test("a failed read returns its buffer, and reads continue without free buffers", async () => {
  const read = jest.fn(async (_into, _at, bytesRead: number) => ({ bytesRead }));
  read.mockRejectedValueOnce(new Error("EIO"));
  const next = () => readPooled(stub({ read }), 100 * KIB, 0);
  await expect(next()).rejects.toThrow("EIO");
  const all = await Promise.all(Array.from({ length: memorySizes().largeBufferCount + 1 }, next));
  expect(all.filter((bytes) => !isPooled(bytes)).map(({ length }) => length)).toEqual([100 * KIB]);
  for (const bytes of all) releaseBuffer(bytes);
});

test("a read that hangs keeps its buffer after its caller has given up", async () => {
  const clock = new ManualClock();
  const read = jest.fn((_into: Buffer) => new Promise(() => undefined));
  const backend = { tryReadSmall: () => readPooled(stub({ read }), 100 * KIB, 0) };
  const reading = new LocalPeer(stub({ ...IDLE.localPeer, backend, clock })).tryReadSmall(keyOfBytes(bytesOf(1)), 100);
  await clock.advance(1_000);
  expect(await reading).toBeNull();
  expect(isPooled(read.mock.calls[0]?.[0] as Buffer)).toBe(true);
});
