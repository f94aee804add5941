import { setImmediate } from "node:timers/promises";
import { CaskError } from "../../../src/core/errors.ts";
import { Get } from "../../../src/dht/blobs/get.ts";
import { Put, type Upload } from "../../../src/dht/blobs/put.ts";
import { bytesOf } from "../../../src/dht/replica/opened.ts";
import { BlobCache } from "../../../src/dht/storage/blob-cache.ts";
import { MemoryBackend } from "../../../src/dht/storage/memory.ts";
import type { ObjectVersion } from "../../../src/model/metadata/object-version.ts";
import type { MetadataStore } from "../../../src/model/metadata/store/metadata-store.ts";
import type { NewObject } from "../../../src/model/objects/new-object.ts";
import { buildObjects } from "../../../src/server/node/objects.ts";
import { FakePeer } from "../fakes/fake-peer.ts";
import { isPending, streamOf, stub } from "../fakes/stub.ts";
import { IDLE } from "../fakes/unwired.ts";
import { hooksOf } from "../fakes/unwired-node.ts";
import { viewOf } from "../fakes/views.ts";
import { LinkedNodes } from "./linked-nodes.ts";

export const OBJECT = { bucket: "docs", name: "a", type: null, headers: {}, metadata: {}, expiresMs: null };
export const KEEP_MS = 3_600_000;

export type ObjectNodes = Awaited<ReturnType<typeof openObjectNodes>>;
export type ObjectNode = ObjectNodes["a"];

export function bodyOf(text: string): Upload {
  return {
    chunks: streamOf(Buffer.from(text)),
    sizeBytes: text.length,
    expected: undefined,
    complete: async () => undefined,
  };
}

/** For an upload that must be refused before its body is read. */
export const UNREAD_BODY: Upload = {
  whole: () => Promise.reject(new Error("the body was read")),
  sizeBytes: 4,
  expected: undefined,
  complete: async () => undefined,
};

/** Each write takes a turn of the event loop, so a caller that does not wait for it gets ahead of it. */
function slowDisk(metastore: MetadataStore) {
  const disk = { pendingWrites: 0, isFull: false };
  const write = metastore.write.bind(metastore);
  metastore.write = async (name, ...args) => {
    disk.pendingWrites++;
    await setImmediate();
    disk.pendingWrites--;
    if (disk.isFull) throw new CaskError("NO_SPACE", "the disk is full");
    return write(name, ...args);
  };
  return disk;
}

/**
 * Nodes with the real object layer and replicated metadata. They share two replicas of all data, `drives`, which a
 * network partition does not affect. No worker runs. With `isNew`, their metadata is not complete yet. A low
 * quorum comes with CASK_STALE_READS=always, because only then do both sides of a partition accept writes.
 */
export async function openObjectNodes({ names = "ab", quorum = 2, isNew = false } = {}) {
  const network = isNew ? await LinkedNodes.create([...names], quorum) : await LinkedNodes.open([...names], quorum);
  const { clock, parts } = network;
  const staleReads = 2 * quorum <= names.length ? "always" : "auto";
  const drives = [new FakePeer("first"), new FakePeer("second")] as const;
  const dataView = viewOf({ peers: drives });
  const forBlobs = { ...parts, view: () => dataView, cache: new BlobCache(0) };
  const put = new Put(
    stub({
      ...IDLE.put,
      ...forBlobs,
      backend: new MemoryBackend(parts.random),
      writes: { admit: jest.fn(), makeRoom: jest.fn(), unlessHanging: (step: unknown) => step },
      maxUploadBytes: 1_000,
      onUnderReplicated: jest.fn(),
    }),
  );
  const get = new Get(stub({ ...forBlobs, epochs: IDLE.put.epochs, mayBeHere: () => false, onFetched: jest.fn() }));

  const nodes = [...names].map((self) => {
    const metastore = network.metastores[self]!;
    const built = buildObjects(
      stub({
        ...parts,
        metastore,
        cluster: { view: () => network.viewOf(self), hasForgotten: () => false },
        heartbeat: { assertSameCluster: async () => undefined },
        blobs: { put, get, removeReplica: async (key: string) => drives[0].blobs.delete(key) },
        backend: { nextMaybeHere: (from: string) => from },
        settings: { CASK_FILES_KEEP: KEEP_MS, CASK_STALE_READS: staleReads },
        identity: {},
        wiring: network.wirings[self],
      }),
    );
    network.replicators[self] = built.replicator;
    hooksOf(metastore).onCorruptRecord = built.restartComparison;
    const { objects } = built;
    return {
      ...built,
      metastore,
      disk: slowDisk(metastore),
      put: (text: string, more: Partial<NewObject> = {}) => objects.put({ ...OBJECT, ...more }, bodyOf(text)),
      /** What this node knows without asking a peer. */
      current: (name = OBJECT.name) => objects.findUnguarded(OBJECT.bucket, name),
      textOf: async (version: ObjectVersion | null) =>
        version && String(await bytesOf(await objects.content(version).open(new AbortController().signal))),
    };
  });
  if (!isNew) await network.round();

  /** Resolves when nothing more happens unless time passes. */
  async function idle(): Promise<void> {
    do await clock.advance(0);
    while (nodes.some(({ disk }) => disk.pendingWrites > 0));
  }

  /** Lets time pass while a request waits for timeouts and leases. */
  async function finish<T>(request: Promise<T>): Promise<T> {
    while (await isPending(request)) {
      await idle();
      if (await isPending(request)) await clock.advance(250);
    }
    return request;
  }

  /** Makes a change that node a misses. */
  async function withoutA<T>(change: () => Promise<T>): Promise<T> {
    network.apart = "a";
    await clock.advance(10_000); // its read lease ends
    const result = await finish(change());
    network.apart = "";
    return result;
  }

  /** Cuts off node b, for longer than a read lease. */
  async function partition(): Promise<void> {
    network.apart = "b";
    await clock.advance(10_000);
  }

  /** Checks that a request which waits for hanging drives rejects as soon as its client leaves. */
  async function expectAbortable(
    request: (signal: AbortSignal) => Promise<unknown>,
    hanging: "onPut" | "onGet" = "onPut",
  ) {
    const client = new AbortController();
    for (const drive of drives) drive[hanging] = "hanging";
    const outcome = request(client.signal).then(
      () => "resolved",
      () => "rejected",
    );
    await idle();
    expect(await isPending(outcome)).toBe(true);
    client.abort(new Error("left"));
    await idle();
    expect(await isPending(outcome)).toBe(false);
    expect(await outcome).toBe("rejected");
    for (const drive of drives) drive[hanging] = "good";
  }

  return { a: nodes[0]!, b: nodes[1]!, network, clock, drives, idle, finish, withoutA, partition, expectAbortable };
}
