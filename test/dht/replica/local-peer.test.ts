import { randomBytes } from "node:crypto";
import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import { LOCAL_READ_TIMEOUT_MS } from "../../../src/core/limits.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { type BlobBody, type BlobSource, sourceOfBytes } from "../../../src/dht/peer/peer.ts";
import { Fingerprints } from "../../../src/dht/replica/fingerprints.ts";
import { LocalPeer } from "../../../src/dht/replica/local-peer.ts";
import { verifiedChunks, verify } from "../../../src/dht/replica/verify.ts";
import { WriteState } from "../../../src/dht/replica/write-state.ts";
import { type Generation, IncompleteListing, type StoredBlob } from "../../../src/dht/storage/backend.ts";
import { Inventory } from "../../../src/dht/storage/inventory.ts";
import { MemoryBackend } from "../../../src/dht/storage/memory.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { IDLE, unwired } from "../../support/fakes/unwired.ts";
import { collect } from "../../support/storage/store-blob.ts";

const SMALL = Buffer.from("kept on this node");
const KEY = keyOfBytes(SMALL);
const LARGE = randomBytes(1_500_000);
const LARGE_KEY = keyOfBytes(LARGE);

/** A backend that can fail or hang, and whose replicas can be corrupted. */
class FaultyBackend extends MemoryBackend {
  trouble: "none" | "failing" | "hanging" = "none";
  reads = 0;

  override async stat(key: Key) {
    return this.unlessTrouble(() => super.stat(key));
  }

  override async get(key: Key): Promise<StoredBlob | null> {
    const blob = await this.unlessTrouble(() => super.get(key));
    if (!blob) return null;
    return {
      ...blob,
      chunks: (start, end) => {
        this.reads++;
        return blob.chunks(start, end);
      },
    };
  }

  /** Corrupts a replica without a new generation, like a failing disk. */
  rot(key: Key, at?: number): void {
    const { bytes } = this.copies.get(key) ?? { bytes: Buffer.alloc(1) };
    bytes[at ?? bytes.length >> 1] = (bytes[at ?? bytes.length >> 1] as number) ^ 1;
  }

  /** Returns null immediately, like a closed disk. */
  tryReadSmall(): null {
    if (this.trouble === "failing") throw new Error("closed");
    return null;
  }

  vanish(key: Key): void {
    this.copies.delete(key);
  }

  overwrite(key: Key, bytes: Buffer): void {
    this.write(key, bytes);
  }

  private async unlessTrouble<T>(work: () => Promise<T>): Promise<T> {
    if (this.trouble === "failing") throw new Error("EIO");
    if (this.trouble === "hanging") return new Promise<never>(() => undefined);
    return work();
  }
}

function setUp({ writeable = true, incomplete = false, draining = false, fingerprints = new Fingerprints() } = {}) {
  const backend = new FaultyBackend(new SeededRandom(1));
  const clock = new ManualClock();
  const isDraining = () => draining;
  const writes = new WriteState({
    ...IDLE.writes,
    backend,
    keepFreeBytes: 0,
    writeable,
    isDraining,
    clock,
    log: silentLogger(),
  });
  const quarantined: Key[] = [];
  const inventory = new Inventory({ ...unwired().inventory, inner: backend });
  const store: LocalPeer = new LocalPeer({
    ...IDLE.localPeer,
    uuid: "this-node",
    backend: inventory,
    isIncomplete: () => incomplete,
    writes,
    onQuarantined: (key) => void quarantined.push(key),
    fingerprints,
    clock,
    log: silentLogger(),
  });
  return { backend, inventory, clock, store, quarantined, writes };
}

function sourceOf(bytes: Buffer): BlobSource {
  return {
    sizeBytes: bytes.length,
    async *read() {
      yield bytes;
    },
  };
}

async function bytesAt(store: LocalPeer, key: Key, start: number, end: number): Promise<Buffer> {
  const body = await store.get(key, { start, end });
  if (!body) throw new Error("absent");
  return collect(body.chunks);
}

describe("put", () => {
  test("stores a replica, which counts for its volume and is verified at that time", async () => {
    const { backend, clock, store } = setUp();
    expect(await store.put(KEY, sourceOf(SMALL))).toEqual({ store: backend.store, outcome: "stored" });
    expect(await store.put(KEY, sourceOf(SMALL))).toEqual({ store: backend.store, outcome: "known" });
    expect(await store.has([KEY])).toEqual([
      { state: "present", sizeBytes: SMALL.length, verifiedAtMs: clock.wallMs(), store: backend.store },
    ]);
  });

  test("rejects bytes that do not match the given key, and stores them under no key", async () => {
    const { store } = setUp();
    const rotten = Buffer.from("rotten on this node");
    await expect(store.put(KEY, sourceOf(rotten))).rejects.toMatchObject({ code: "KEY_MISMATCH" });
    expect(await store.has([KEY, keyOfBytes(rotten)])).toMatchObject([{ state: "absent" }, { state: "absent" }]);
  });

  test("stores nothing if the source fails half-way", async () => {
    const { store } = setUp();
    const broken: BlobSource = {
      sizeBytes: 100,
      async *read() {
        yield SMALL;
        throw new Error("EIO");
      },
    };
    await expect(store.put(KEY, broken)).rejects.toBeDefined();
    expect(await store.has([KEY])).toMatchObject([{ state: "absent" }]);
  });

  test("is rejected by a read-only node", async () => {
    const { store } = setUp({ writeable: false });
    await expect(store.put(KEY, sourceOf(SMALL))).rejects.toMatchObject({ code: "READ_ONLY" });
  });

  test("is rejected for lack of space below CASK_KEEP_FREE", async () => {
    const { store, writes } = setUp();
    writes.isLow = true;
    await expect(store.put(KEY, sourceOf(SMALL))).rejects.toMatchObject({ code: "NO_SPACE" });
  });

  test("counts as active until it has succeeded or failed", async () => {
    const { store } = setUp();
    for (const end of ["resolve", "reject"] as const) {
      const { promise, ...ends } = Promise.withResolvers<"stored">();
      const committing = store.commitStage(KEY, { sizeBytes: 1, commit: () => promise });
      await new Promise((later) => setImmediate(later));
      expect(store.activeCommits).toBe(1);
      if (end === "resolve") ends.resolve("stored");
      else ends.reject(new Error("EIO"));
      await Promise.allSettled([committing]);
      expect(store.activeCommits).toBe(0);
    }
  });

  test("is rejected if the node started to drain while the blob was sent", async () => {
    const { backend, store } = setUp({ draining: true });
    await expect(store.put(KEY, sourceOf(SMALL))).rejects.toMatchObject({ code: "READ_ONLY" });
    expect(await backend.stat(KEY)).toBeNull();
    expect(store.activeCommits).toBe(0);
  });
});

describe("present, absent, unknown:", () => {
  test("a disk error is unknown", async () => {
    const { backend, store } = setUp();
    backend.trouble = "failing";
    await expect(store.get(KEY)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    expect(await store.has([KEY])).toMatchObject([{ state: "unknown" }]);
  });

  test("a disk that hangs is unknown after the timeout", async () => {
    const { backend, clock, store } = setUp();
    backend.trouble = "hanging";
    const expectation = expect(store.get(KEY)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    const asked = store.has([KEY]);
    await clock.advance(LOCAL_READ_TIMEOUT_MS);
    await expectation;
    expect(await asked).toMatchObject([{ state: "unknown" }]);
  });

  test("a disk that hangs while a replica is closed is left after the timeout", async () => {
    const { backend, clock, store } = setUp();
    const { done, value } = { done: false as const, value: LARGE };
    const chunks = { next: async () => ({ done, value }), return: () => new Promise<never>(() => undefined) };
    const blob = { sizeBytes: 2 * LARGE.length, generation: "1" as Generation, close: async () => undefined };
    backend.get = async () => ({ ...blob, chunks: () => ({ [Symbol.asyncIterator]: () => chunks }) });
    const reader = (await store.getForScrub(KEY))?.chunks[Symbol.asyncIterator]();
    await reader?.next();
    const expectation = expect(reader?.return?.()).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    await clock.advance(LOCAL_READ_TIMEOUT_MS);
    await expectation;
  });

  test("a replica that exists only in quarantine is unknown", async () => {
    const { backend, store } = setUp();
    await store.put(KEY, sourceOf(SMALL));
    backend.rot(KEY);
    const body = await store.get(KEY);
    if (!body) throw new Error("absent");
    await expect(collect(verifiedChunks(body, KEY))).rejects.toMatchObject({ code: "CORRUPT" });
    await expect(store.get(KEY)).rejects.toMatchObject({ code: "DONT_KNOW" });
    expect(await store.has([KEY])).toMatchObject([{ state: "unknown", lacking: true, wasStored: true }]);
  });

  test("a stored replica that disappeared from the disk or cannot be read is unknown", async () => {
    const { backend, store } = setUp();
    await store.put(KEY, sourceOf(SMALL));
    backend.trouble = "failing";
    expect(await store.has([KEY])).toMatchObject([{ state: "unknown", wasStored: true }]);
    backend.trouble = "none";
    backend.vanish(KEY);
    for (let i = 0; i < 2; i++) {
      await expect(store.get(KEY)).rejects.toMatchObject({
        code: "DONT_KNOW",
        message: expect.stringContaining("is missing on the disk"),
      });
      expect(await store.has([KEY])).toMatchObject([{ state: "unknown", lacking: true, wasStored: true }]);
    }
    expect(await store.has([LARGE_KEY])).toMatchObject([{ state: "absent" }]);
  });

  test("a missing replica on a node with a new data folder is unknown", async () => {
    const { store } = setUp({ incomplete: true });
    await expect(store.get(KEY)).rejects.toMatchObject({ code: "DONT_KNOW" });
    expect(await store.has([KEY])).toEqual([{ state: "unknown", reason: expect.any(String), lacking: true }]);
    await store.put(KEY, sourceOf(SMALL));
    expect(await store.has([KEY])).toMatchObject([{ state: "present" }]);
  });
});

describe.each([
  ["with cached fingerprints", () => new Fingerprints()],
  ["without cached fingerprints", () => new Fingerprints(0)],
])("a large replica %s", (how, fingerprints) => {
  const isCached = how.startsWith("with ");
  const fetched = async (store: LocalPeer) =>
    collect(verifiedChunks((await store.get(LARGE_KEY)) as BlobBody, LARGE_KEY));

  async function stored() {
    const context = setUp({ fingerprints: fingerprints() });
    await context.store.put(LARGE_KEY, sourceOf(LARGE));
    return context;
  }

  test("is sent until it rots; then the download is rejected and the replica goes to quarantine", async () => {
    const { backend, store } = await stored();
    for (let i = 0; i < 2; i++) expect((await fetched(store)).equals(LARGE)).toBe(true);
    expect(backend.reads).toBe(isCached ? 3 : 4);
    backend.rot(LARGE_KEY);
    await expect(fetched(store)).rejects.toMatchObject({ code: "CORRUPT" });
    expect(await backend.isQuarantined(LARGE_KEY)).toBe(true);
  });

  test("yields no byte if it rots before its first download, because a client may resume after it", async () => {
    const { backend, store, quarantined } = await stored();
    backend.rot(LARGE_KEY);
    await expect(store.get(LARGE_KEY)).rejects.toMatchObject({ code: "CORRUPT" });
    expect(quarantined).toEqual([LARGE_KEY]);
  });

  test("is read only once for the scrub", async () => {
    const { backend, store } = await stored();
    const isRight = await verify((await store.getForScrub(LARGE_KEY)) as BlobBody, LARGE_KEY);
    expect(isRight).toBe(true);
    expect(backend.reads).toBe(1);
  });

  test("is hashed again after it was overwritten, and always for vouches", async () => {
    const { backend, store } = await stored();
    await fetched(store);
    const replica = await store.openReplica(LARGE_KEY);
    expect(replica?.body.isVerified ?? false).toBe(false);
    expect(await verify(replica?.body as BlobBody, LARGE_KEY)).toBe(true);
    backend.overwrite(LARGE_KEY, Buffer.concat([LARGE.subarray(1), Buffer.from("x")]));
    await expect(bytesAt(store, LARGE_KEY, 5, 9)).rejects.toMatchObject({ code: "CORRUPT" });
  });

  test("sends ranges, for which it was hashed once by concurrent requests", async () => {
    const { backend, store } = await stored();
    const last = LARGE.length - 1;
    const ranges = [
      [0, 0],
      [5, 9],
      [1_000_000, 1_200_000],
      [last, last],
    ] as const;
    const parts = await Promise.all(ranges.map(([start, end]) => bytesAt(store, LARGE_KEY, start, end)));
    for (const [i, [start, end]] of ranges.entries())
      expect(parts[i]?.equals(LARGE.subarray(start, end + 1))).toBe(true);
    expect(backend.reads).toBe(1 + ranges.length);
    await bytesAt(store, LARGE_KEY, 5, 9);
    expect(backend.reads).toBe(1 + ranges.length + (isCached ? 1 : 2));
  });

  test.each([0, 1_000_000, LARGE.length - 1])(
    "sends no range with a bit that flipped at %i after the verification",
    async (at) => {
      const { backend, store } = await stored();
      await bytesAt(store, LARGE_KEY, at, at);
      backend.rot(LARGE_KEY, at);
      await expect(bytesAt(store, LARGE_KEY, at, at)).rejects.toMatchObject({ code: "CORRUPT" });
      expect(await backend.isQuarantined(LARGE_KEY)).toBe(true);
    },
  );

  test("rejects a range outside the blob with BAD_RANGE", async () => {
    const { store } = await stored();
    await expect(store.get(LARGE_KEY, { start: 0, end: LARGE.length })).rejects.toMatchObject({ code: "BAD_RANGE" });
  });
});

test("a range of a small replica is verified too", async () => {
  const { backend, store } = setUp();
  await store.put(KEY, sourceOf(SMALL));
  expect(await bytesAt(store, KEY, 2, 4)).toEqual(SMALL.subarray(2, 5));
  backend.rot(KEY, 3);
  await expect(bytesAt(store, KEY, 2, 4)).rejects.toMatchObject({ code: "CORRUPT" });
});

describe("a replica from a slow node", () => {
  const slowly = (clock: ManualClock, pauseMs: number): BlobSource => ({
    sizeBytes: LARGE.length,
    async *read() {
      for (let at = 0; at < LARGE.length; at += 100_000) {
        await clock.sleep(pauseMs);
        yield LARGE.subarray(at, at + 100_000);
      }
    },
  });

  test("is stored without blaming the local disk, because the source has its own timeouts", async () => {
    const { store, clock } = setUp();
    const storing = store.put(LARGE_KEY, slowly(clock, 2_000));
    storing.catch(() => undefined);
    for (let i = 0; i < 20; i++) await clock.advance(2_000);
    expect(await storing).toMatchObject({ outcome: "stored" });
  });

  test("is still aborted after the timeout if the local disk hangs", async () => {
    const { store, clock, backend } = setUp();
    backend.stage = async () => {
      const stage = await MemoryBackend.prototype.stage.call(backend);
      stage.write = () => new Promise(() => undefined);
      return stage;
    };
    const storing = expect(store.put(LARGE_KEY, slowly(clock, 10))).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    for (let i = 0; i < 10; i++) await clock.advance(1_000);
    await storing;
  });
});

describe("a replica from memory", () => {
  test("is stored as a copy of the given bytes", async () => {
    const { store, backend } = setUp();
    const bytes = Buffer.from(SMALL);
    expect(await store.put(KEY, sourceOfBytes(bytes))).toMatchObject({ outcome: "stored" });
    bytes.fill(0);
    const stored = await backend.get(KEY);
    expect(stored && (await collect(stored.chunks())).equals(SMALL)).toBe(true);
  });

  test("is hashed, and leaves nothing behind if it does not match its key", async () => {
    const { store, backend } = setUp();
    let stagedCount = 0;
    backend.stage = async () => {
      stagedCount++;
      return MemoryBackend.prototype.stage.call(backend);
    };
    await expect(store.put(LARGE_KEY, sourceOfBytes(SMALL))).rejects.toMatchObject({ code: "KEY_MISMATCH" });
    expect(stagedCount).toBe(0);
  });

  test.each(["stage", "write"])(
    "is aborted after the timeout if the disk hangs in %s, together with its staged write",
    async (call) => {
      const { store, clock, backend } = setUp();
      const hanging = Promise.withResolvers<void>();
      const aborted: string[] = [];
      backend.stage = async () => {
        const stage = await MemoryBackend.prototype.stage.call(backend);
        if (call === "stage") await hanging.promise;
        if (call === "write") stage.write = () => hanging.promise;
        stage.abort = async () => void aborted.push("stage");
        return stage;
      };
      const storing = expect(store.put(KEY, sourceOfBytes(SMALL))).rejects.toMatchObject({ code: "STORAGE_FAILED" });
      for (let i = 0; i < 10; i++) await clock.advance(1_000);
      await storing;
      hanging.resolve();
      await new Promise((later) => setImmediate(later));
      expect(aborted).toEqual(["stage"]);
      expect(await backend.stat(KEY)).toBeNull();
    },
  );

  test("aborts its staged write after a failed write", async () => {
    const { store, backend } = setUp();
    const aborted: string[] = [];
    backend.stage = async () => {
      const stage = await MemoryBackend.prototype.stage.call(backend);
      stage.write = () => Promise.reject(new Error("EIO"));
      stage.abort = async () => void aborted.push("stage");
      return stage;
    };
    await expect(store.put(KEY, sourceOfBytes(SMALL))).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    expect(aborted).toEqual(["stage"]);
  });
});

test("a disk that rejects a read as overloaded says nothing about the replica", async () => {
  const { backend, store } = setUp();
  backend.trouble = "failing";
  expect(await store.tryReadSmall(KEY, 1)).toBeNull();
});

describe("an answer for repair", () => {
  const forRepair = async (store: LocalPeer) => (await store.has([KEY], undefined, { trustsInventory: true }))[0];

  test("takes absence from a complete inventory, while a lookup asks the storage", async () => {
    const { backend, inventory, store } = setUp();
    await inventory.load();
    backend.overwrite(KEY, SMALL);
    expect(await forRepair(store)).toMatchObject({ state: "absent" });
    expect(await store.has([KEY])).toMatchObject([{ state: "present" }]);
  });

  test("asks the storage before the first listing, and after an incomplete one", async () => {
    const { backend, inventory, store } = setUp();
    backend.trouble = "failing";
    expect(await forRepair(store)).toMatchObject({ state: "unknown" });
    await inventory.load();
    jest.spyOn(backend, "keys").mockImplementation(() => {
      throw new IncompleteListing("a folder can't be read", { nothingRead: false });
    });
    await expect(inventory.load()).rejects.toThrow("a folder");
    expect(await forRepair(store)).toMatchObject({ state: "unknown" });
  });

  test("never takes presence from the inventory", async () => {
    const { backend, inventory, store } = setUp();
    await inventory.load();
    await store.put(KEY, sourceOf(SMALL));
    backend.vanish(KEY);
    expect(await forRepair(store)).toMatchObject({ state: "unknown", lacking: true, wasStored: true });
  });
});

test("a removal deletes a replica that compaction moves at that moment, or else fails", async () => {
  const { backend, store } = setUp();
  const bytes = Buffer.from("moved by compaction");
  const key = keyOfBytes(bytes);
  await store.put(key, sourceOf(bytes));
  const deletion = jest.spyOn(backend, "delete").mockResolvedValue(false);
  await expect(store.remove(key)).rejects.toThrow("keeps changing");

  deletion.mockRestore();
  jest.spyOn(backend, "delete").mockResolvedValueOnce(false);
  await store.remove(key);
  expect(await backend.stat(key)).toBeNull();
});
