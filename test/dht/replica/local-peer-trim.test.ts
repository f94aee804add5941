import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import { silentLogger } from "../../../src/core/log.ts";
import type { BlobSource, VouchRequest } from "../../../src/dht/peer/peer.ts";
import { LocalPeer } from "../../../src/dht/replica/local-peer.ts";
import { TrimMarks } from "../../../src/dht/replica/trim-marks.ts";
import { VouchServer } from "../../../src/dht/replica/vouch-server.ts";
import type { Generation, StoredBlob } from "../../../src/dht/storage/backend.ts";
import { Inventory } from "../../../src/dht/storage/inventory.ts";
import { MemoryBackend } from "../../../src/dht/storage/memory.ts";
import { FakePeer } from "../../support/fakes/fake-peer.ts";
import { HEALTHY_WRITES } from "../../support/fakes/healthy-writes.ts";
import { ManualClock, settle } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { stub } from "../../support/fakes/stub.ts";
import { IDLE, unwired } from "../../support/fakes/unwired.ts";
import { type ViewOptions, viewOf } from "../../support/fakes/views.ts";
import { bytesOf, collect } from "../../support/storage/store-blob.ts";

const BYTES = bytesOf(200_000, 4);
const KEY = keyOfBytes(BYTES);
const GRACE_MS = 1_000;

/** A backend whose deletes and reads can be delayed, and whose replicas can be corrupted. */
class HeldBackend extends MemoryBackend {
  /** Called during a read, before the last chunk. */
  duringRead: () => Promise<void> = async () => undefined;
  deleting: () => Promise<void> = async () => undefined;

  override async get(key: Key): Promise<StoredBlob | null> {
    const blob = await super.get(key);
    if (!blob) return null;
    const { duringRead } = this;
    return {
      ...blob,
      async *chunks(start?: number, end?: number) {
        yield* blob.chunks(start, end);
        await duringRead();
      },
    };
  }

  override async delete(key: Key, generation: Generation): Promise<boolean> {
    await this.deleting();
    return super.delete(key, generation);
  }

  rot(key: Key): void {
    const { bytes } = this.copies.get(key) as { bytes: Buffer };
    bytes[5] = (bytes[5] as number) ^ 1;
  }

  /** Stores the same bytes as a new replica. */
  writeAnew(key: Key): void {
    this.write(key, Buffer.from(BYTES));
  }
}

async function setUp({ started = true } = {}) {
  const backend = new HeldBackend(new SeededRandom(1));
  const clock = new ManualClock();
  const quarantined: Key[] = [];
  const outside: { isDraining: boolean; view: Partial<ViewOptions> } = { isDraining: false, view: {} };
  const peers = () => [store, new FakePeer("b")];
  const store: LocalPeer = new LocalPeer({
    ...IDLE.localPeer,
    uuid: "self",
    backend: new Inventory({ ...unwired().inventory, inner: backend }),
    isIncomplete: () => false,
    writes: HEALTHY_WRITES,
    onQuarantined: (key) => void quarantined.push(key),
    clock,
    log: silentLogger(),
  });
  const server = new VouchServer({
    ...IDLE.localPeer,
    view: () => viewOf({ peers: peers(), replication: 2, ...outside.view }),
    replicas: store,
    writes: {
      inConflict: false,
      get isDraining() {
        return outside.isDraining;
      },
    },
    trimGraceMs: GRACE_MS,
    clock,
  });
  await store.put(KEY, source);
  if (started) await clock.advance(GRACE_MS);
  const ask = (changed: Partial<VouchRequest> = {}) => {
    const { ringDigest, replication, maxReplication } = viewOf({ peers: peers(), replication: 2 });
    const request = { nonce: "n", ring: ringDigest, replication, maxReplication, keys: [KEY], ...changed };
    return server.vouch(request);
  };
  return { backend, clock, store, quarantined, outside, ask };
}

const source: BlobSource = {
  sizeBytes: BYTES.length,
  async *read() {
    yield BYTES;
  },
};

const refused = (reason: string) => [{ vouched: false, reason: expect.stringContaining(reason) }];

async function marked(store: LocalPeer, nonce = "mark"): Promise<Generation> {
  const stat = await store.beginTrim(KEY, nonce);
  if (!stat) throw new Error("not marked");
  return stat.generation;
}

function gate() {
  let open: () => void = () => undefined;
  const wait = new Promise<void>((resolve) => {
    open = resolve;
  });
  return { wait: () => wait, open };
}

describe("a replica that is marked for trimming", () => {
  test("is served and reported as present and trimming", async () => {
    const { store } = await setUp();
    await marked(store);
    expect(store.marks.isMarked(KEY)).toBe(true);
    expect(await store.has([KEY])).toMatchObject([{ state: "present" }]);
    const body = await store.get(KEY);
    expect(body && (await collect(body.chunks)).equals(BYTES)).toBe(true);
  });

  test("cannot be marked again, and only the marking process can remove the mark", async () => {
    const { store } = await setUp();
    const generation = await marked(store);
    expect(await store.beginTrim(KEY, "another")).toBeNull();
    await store.cancelTrim(KEY, "another");
    expect(await store.finishTrim(KEY, "another", generation)).toBe(false);
    expect(store.marks.isMarked(KEY)).toBe(true);
    await store.cancelTrim(KEY, "mark");
    expect(store.marks.isMarked(KEY)).toBe(false);
    expect(await store.finishTrim(KEY, "mark", generation)).toBe(false);
    expect(await store.has([KEY])).toMatchObject([{ state: "present" }]);
  });

  test("can be stored again after its deletion", async () => {
    const { store } = await setUp();
    expect(await store.finishTrim(KEY, "mark", await marked(store))).toBe(true);
    expect([await store.has([KEY]), store.marks.isMarked(KEY)]).toMatchObject([[{ state: "absent" }], false]);
    expect(await store.put(KEY, source)).toMatchObject({ outcome: "stored" });
  });

  test("loses its mark when the blob is uploaded again, so that the acknowledged replica stays", async () => {
    const { store } = await setUp();
    const generation = await marked(store);
    expect(await store.put(KEY, source)).toMatchObject({ outcome: "known" });
    expect(store.marks.isMarked(KEY)).toBe(false);
    expect(await store.finishTrim(KEY, "mark", generation)).toBe(false);
    expect(await store.has([KEY])).toMatchObject([{ state: "present" }]);
  });

  test("must exist", async () => {
    const { store } = await setUp();
    expect(await store.beginTrim(keyOfBytes(Buffer.from("absent")), "mark")).toBeNull();
  });

  test("is deleted only if it has not been replaced since it was examined", async () => {
    const { store, backend } = await setUp();
    const generation = await marked(store);
    backend.writeAnew(KEY);
    expect(await store.finishTrim(KEY, "mark", generation)).toBe(false);
    expect(await store.has([KEY])).toMatchObject([{ state: "present" }]);
  });
});

describe("a deletion with an unknown outcome", () => {
  test("keeps the mark until the outcome is known; an upload waits for that and stores the blob again", async () => {
    const { store, backend } = await setUp();
    const generation = await marked(store);
    const held = gate();
    backend.deleting = held.wait;
    const deleting = store.finishTrim(KEY, "mark", generation);
    await settle();
    const cancelling = store.cancelTrim(KEY, "mark");
    let stored: unknown;
    const putting = store.put(KEY, source).then(({ outcome }) => {
      stored = outcome;
    });
    await settle();
    expect(store.marks.isMarked(KEY)).toBe(true);
    expect(stored).toBeUndefined();
    held.open();
    expect(await deleting).toBe(true);
    await Promise.all([putting, cancelling]);
    expect(stored).toBe("stored");
    expect(store.marks.isMarked(KEY)).toBe(false);
    expect(await store.has([KEY])).toMatchObject([{ state: "present" }]);
  });

  test("is checked later, and the key is not vouched for until then", async () => {
    const { store, backend, ask } = await setUp();
    const generation = await marked(store);
    backend.deleting = async () => {
      throw new Error("timed out; who knows");
    };
    await expect(store.finishTrim(KEY, "mark", generation)).rejects.toThrow("who knows");
    await store.cancelTrim(KEY, "mark");
    expect(store.marks.isMarked(KEY)).toBe(true);
    expect(await ask()).toEqual(refused("trimming"));
    await expect(store.put(KEY, source)).rejects.toThrow("who knows");
    await expect(store.resolveTrims()).rejects.toThrow("who knows");
    backend.deleting = async () => undefined;
    await store.resolveTrims();
    expect([store.marks.isMarked(KEY), await store.has([KEY])]).toMatchObject([false, [{ state: "absent" }]]);
  });
});

describe("a vouch", () => {
  test("is given for an intact replica, with its volume id", async () => {
    const { ask, store } = await setUp();
    expect(await ask()).toEqual([{ vouched: true, store: store.store }]);
  });

  test("is refused for an absent key", async () => {
    const { ask } = await setUp();
    expect(await ask({ keys: [keyOfBytes(Buffer.from("absent"))] })).toEqual(refused("has no replica"));
  });

  test("is refused for a corrupt replica, which goes to quarantine", async () => {
    const { ask, backend, quarantined, store } = await setUp();
    backend.rot(KEY);
    expect(await ask()).toEqual(refused("corrupt"));
    expect([quarantined, (await store.has([KEY]))[0]?.state]).toEqual([[KEY], "unknown"]);
  });

  test("is never reused: the replica is read each time", async () => {
    const { ask, backend } = await setUp();
    await ask();
    backend.rot(KEY);
    expect(await ask()).toEqual(refused("corrupt"));
  });

  const moments: Array<[string, (store: LocalPeer) => Promise<unknown>]> = [
    ["earlier", async (store) => marked(store)],
    ["earlier, with the mark removed while the replica is read", async (store) => marked(store)],
  ];
  test.each(moments)("is refused if the key was marked %s", async (name, mark) => {
    const { ask, store, backend } = await setUp();
    await mark(store);
    if (name.includes("mark removed")) backend.duringRead = () => store.cancelTrim(KEY, "mark");
    expect(await ask()).toEqual(refused("trimming"));
  });

  test.each([false, true])(
    "is refused if the key is marked while its replica is read (mark removed again: %s)",
    async (takenBack) => {
      const { ask, store, backend } = await setUp();
      backend.duringRead = async () => {
        await marked(store);
        if (takenBack) await store.cancelTrim(KEY, "mark");
      };
      expect(await ask()).toEqual(refused("trimming"));
    },
  );

  test("is refused if the key is marked while another key of the same request is read", async () => {
    const { ask, store, backend } = await setUp();
    const other = bytesOf(1_000, 9);
    await store.put(keyOfBytes(other), {
      sizeBytes: other.length,
      read: async function* () {
        yield other;
      },
    });
    let reads = 0;
    backend.duringRead = async () => {
      if (++reads === 2) await marked(store);
    };
    expect(await ask({ keys: [KEY, keyOfBytes(other)] })).toEqual([
      ...refused("trimming"),
      { vouched: true, store: store.store },
    ]);
  });

  test("is refused if the replica was replaced after it was read", async () => {
    const { ask, backend } = await setUp();
    backend.duringRead = async () => backend.writeAnew(KEY);
    expect(await ask()).toEqual(refused("has just changed"));
  });

  test("is refused in the first CASK_TRIM_GRACE after the start, because an earlier deletion may still take effect", async () => {
    const { ask, clock, store } = await setUp({ started: false });
    await clock.advance(GRACE_MS - 1);
    expect(await ask()).toEqual(refused("CASK_TRIM_GRACE"));
    await clock.advance(1);
    expect(await ask()).toEqual([{ vouched: true, store: store.store }]);
  });

  test("is refused by a draining node, even if the drain starts while the replica is read", async () => {
    const { ask, outside, backend } = await setUp();
    backend.duringRead = async () => {
      outside.isDraining = true;
    };
    expect(await ask()).toEqual(refused("is draining"));
    expect(await ask()).toEqual(refused("is draining"));
  });

  test.each([
    ["another replication", { replication: 3 }],
    ["another maximum replication", { maxReplication: 2 }],
    ["another ring", { ring: "of others" }],
  ])("is refused to a node that uses %s", async (_name, changed) => {
    const { ask } = await setUp();
    const [vouch] = await ask(changed);
    expect(vouch?.vouched).toBe(false);
  });

  test("is refused if this node's ring changed while the replica was read", async () => {
    const { ask, outside, backend } = await setUp();
    backend.duringRead = async () => {
      outside.view = { dead: ["b"] };
    };
    expect(await ask()).toEqual(refused("another ring"));
  });
});

test("a refusal says when the grace period ends", async () => {
  const { ask } = await setUp({ started: false });
  expect(await ask()).toEqual(refused("confirms replicas from 2023-11-14T22:13:21.000Z on"));
});

test("a refusal rounds the end of the grace period up to a whole second", async () => {
  const { ask, clock } = await setUp({ started: false });
  const wallMs = clock.wallMs();
  jest.spyOn(clock, "wallMs").mockReturnValue(wallMs - 1);
  expect(await ask()).toEqual(refused("confirms replicas from 2023-11-14T22:13:21.000Z on"));
});

test("a failed read is a refusal, and leaves no watch behind", async () => {
  const { ask, backend, store } = await setUp();
  const watch = jest.spyOn(store.marks, "watch");
  backend.duringRead = () => Promise.reject(new Error("EIO"));
  expect(await ask()).toEqual(refused("EIO"));
  await marked(store);
  expect(watch.mock.results).toMatchObject([{ value: { wasMarked: false } }]);
});

test("nothing is read for a node that has given up", async () => {
  const server = new VouchServer(stub({ replicas: { marks: new TrimMarks() }, clock: new ManualClock() }));
  await expect(server.vouch(stub({ keys: [KEY] }), AbortSignal.abort("gone"))).rejects.toBe("gone");
});
