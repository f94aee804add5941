import { CaskError } from "../../../src/core/errors.ts";
import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import { REJECTED_UPLOADS_MAX_COUNT, RejectedUploads } from "../../../src/dht/blobs/rejected-uploads.ts";
import { replicate } from "../../../src/dht/blobs/replicate.ts";
import { type FailedUpload, LATE_STORE_MS, Twins } from "../../../src/dht/blobs/twins.ts";
import type { BlobSource } from "../../../src/dht/peer/peer.ts";
import { MemoryBackend } from "../../../src/dht/storage/memory.ts";
import { TWINS } from "../../support/backup/twins.ts";
import { FakePeer } from "../../support/fakes/fake-peer.ts";
import { ManualClock, settle } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { spyLog } from "../../support/fakes/stub.ts";
import { IDLE } from "../../support/fakes/unwired.ts";
import { viewOf } from "../../support/fakes/views.ts";

const [ORIGINAL, TWIN] = TWINS;
const KEY = keyOfBytes(ORIGINAL);

/** Refuses other bytes under a key, as a backend does. */
class ComparingPeer extends FakePeer {
  override async put(key: Key, source: BlobSource, signal?: AbortSignal) {
    const stored = this.blobs.get(key);
    const parts: Uint8Array[] = [];
    for await (const chunk of source.read()) parts.push(chunk);
    const collides = this.onPut === "good" && stored && !stored.equals(Buffer.concat(parts));
    if (collides) throw new CaskError("KEY_COLLISION", "other bytes are there");
    return super.put(key, source, signal);
  }

  async withdraw(key: Key): Promise<void> {
    this.blobs.delete(key);
  }
}

/** Three nodes with a write quorum of two. Node c takes the uploads, unless `self` names another. */
function setUp(stored: { a?: Buffer; b?: Buffer; c?: Buffer }, self = "c") {
  const peers = { a: new ComparingPeer("a"), b: new ComparingPeer("b"), c: new ComparingPeer("c") };
  const peerOf = (uuid: string) => peers[uuid as keyof typeof peers];
  for (const [uuid, bytes] of Object.entries(stored)) peerOf(uuid).blobs.set(KEY, bytes);
  const clock = new ManualClock();
  const log = spyLog();
  const dead: string[] = [];
  const view = () => viewOf({ peers: Object.values(peers), self, replication: 3, writeQuorum: 2, dead });
  let saved = "null";
  const file = {
    read: async () => JSON.parse(saved),
    write: jest.fn(async (value: object) => {
      saved = JSON.stringify(value);
    }),
    written: async () => undefined,
  };
  const onWithdrawn = jest.fn();
  const removeOwn = (key: Key) => peerOf(self).withdraw(key);
  const twinsOf = (rejected: RejectedUploads) =>
    new Twins({ view, rejected, removeOwn, onNoted: () => undefined, onWithdrawn, clock, log });
  let twins = twinsOf(new RejectedUploads(file, log));
  return {
    ...peers,
    dead,
    file,
    log,
    onWithdrawn,
    openCount: () => twins.openCount,
    async restart() {
      const rejected = new RejectedUploads(file, log);
      await rejected.load();
      twins = twinsOf(rejected);
    },
    async upload(bytes: Buffer, { hasFooter = false, signal = new AbortController().signal } = {}) {
      const stage = await new MemoryBackend(new SeededRandom(1)).stage();
      await stage.write(bytes);
      const services = { ...IDLE.put, onFailed: (failed: FailedUpload) => twins.noteFailure(failed) };
      return replicate({ upload: { key: KEY, hasFooter, stage }, view: view(), clock, signal }, services).then(
        ({ success }) => (success ? "acknowledged" : "TOO_FEW_COPIES"),
        (error: CaskError) => error.code ?? "aborted",
      );
    },
    async stepAfter(ms: number) {
      await clock.advance(ms);
      await twins.step(new AbortController().signal);
    },
    held: () =>
      Object.values(peers).map(({ blobs }) => {
        const bytes = blobs.get(KEY);
        if (!bytes) return "none";
        return bytes.equals(ORIGINAL) ? "original" : "twin";
      }),
  };
}

/** Node c has missed the original, and stores the twin while it is alone. */
async function withStrayTwin() {
  const cluster = setUp({ a: ORIGINAL, b: ORIGINAL });
  cluster.dead.push("a", "b");
  expect(await cluster.upload(TWIN)).toBe("TOO_FEW_COPIES");
  await cluster.stepAfter(0);
  cluster.dead.length = 0;
  return cluster;
}

describe("a twin is withdrawn", () => {
  test("before the answer, if it collides and its holder has sent a receipt", async () => {
    const { upload, held, openCount } = setUp({ a: ORIGINAL, b: ORIGINAL }, "a");
    expect(await upload(TWIN)).toBe("KEY_COLLISION");
    expect(held()).toEqual(["original", "original", "none"]);
    expect(openCount()).toBe(0);
  });

  test("from a node that stores it after the collision, even after that node has answered absent", async () => {
    const { c, upload, stepAfter, held, openCount } = setUp({ a: ORIGINAL, b: ORIGINAL }, "a");
    c.onPut = "failing";
    expect(await upload(TWIN)).toBe("KEY_COLLISION");
    await stepAfter(0);
    c.blobs.set(KEY, TWIN);
    await stepAfter(LATE_STORE_MS);
    expect(held()).toEqual(["original", "original", "none"]);
    expect(openCount()).toBe(0);
  });

  test("from a node that stored it alone, also after a restart, and repair is asked for the original", async () => {
    const { restart, stepAfter, held, openCount, onWithdrawn } = await withStrayTwin();
    await restart();
    expect(openCount()).toBe(1);
    await stepAfter(0);
    expect(held()).toEqual(["original", "original", "none"]);
    expect(onWithdrawn).toHaveBeenCalledWith(KEY, 2);
    await restart();
    expect(openCount()).toBe(0);
  });

  test("if its client has left before the collision", async () => {
    const { a, b, upload, stepAfter, held } = setUp({ a: ORIGINAL, b: ORIGINAL });
    a.onPut = "hanging";
    b.onPut = "hanging";
    const client = new AbortController();
    const uploading = upload(TWIN, { signal: client.signal });
    await settle();
    client.abort(new Error("the client has left"));
    expect(await uploading).toBe("aborted");
    expect(held()).toEqual(["original", "original", "twin"]);
    await stepAfter(0);
    expect(held()).toEqual(["original", "original", "none"]);
  });

  test("later, if the first withdrawal fails", async () => {
    const { c, upload, stepAfter, held } = setUp({ a: ORIGINAL, b: ORIGINAL }, "a");
    jest.spyOn(c, "withdraw").mockRejectedValueOnce(new CaskError("PEER_FAILED", "no response"));
    await upload(TWIN);
    await stepAfter(0);
    expect(held()).toEqual(["original", "original", "none"]);
  });

  test.each([{ onHas: "failing" }, { onHas: "unknown" }, { onGet: "failing" }, { onGet: "corrupt" }])(
    "only when every node gives a definite answer: %j",
    async (fault) => {
      const { b, stepAfter, held } = await withStrayTwin();
      Object.assign(b, fault);
      await stepAfter(0);
      expect(held()).toEqual(["original", "original", "twin"]);
      Object.assign(b, { onHas: "good", onGet: "good" });
      await stepAfter(1_000);
      expect(held()).toEqual(["original", "original", "none"]);
    },
  );
});

describe("a replica stays", () => {
  test("if no node has other bytes", async () => {
    const { dead, upload, stepAfter, held, openCount } = setUp({ a: ORIGINAL });
    dead.push("a", "b");
    expect(await upload(ORIGINAL)).toBe("TOO_FEW_COPIES");
    dead.length = 0;
    await stepAfter(0);
    expect(held()).toEqual(["original", "none", "original"]);
    expect(openCount()).toBe(0);
  });

  test("if the original collides with a stray twin while its holders do not answer", async () => {
    const { a, b, upload, stepAfter, held, openCount } = setUp({ a: ORIGINAL, b: ORIGINAL, c: TWIN });
    a.onPut = "failing";
    b.onPut = "failing";
    expect(await upload(ORIGINAL)).toBe("KEY_COLLISION");
    await stepAfter(0);
    expect(held()).toEqual(["original", "original", "twin"]);
    expect(openCount()).toBe(0);
  });

  test("if an acknowledged retry has counted it, although another node has a stray twin", async () => {
    const { dead, upload, stepAfter, held } = setUp({ a: TWIN });
    dead.push("a", "b");
    expect(await upload(ORIGINAL)).toBe("TOO_FEW_COPIES");
    dead.pop();
    expect(await upload(ORIGINAL)).toBe("acknowledged");
    dead.pop();
    await stepAfter(0);
    expect(held()).toEqual(["twin", "original", "original"]);
  });

  test("if as many nodes hold either version, and the log says so", async () => {
    const { b, stepAfter, held, log } = await withStrayTwin();
    b.blobs.clear();
    await stepAfter(0);
    expect(held()).toEqual(["original", "none", "twin"]);
    expect(log.error).toHaveBeenCalledWith({ key: KEY }, expect.stringContaining("different bytes"));
  });
});

describe("the list of failed uploads", () => {
  test("is not written for an acknowledged upload, or for the blob of an object", async () => {
    const { dead, upload, file } = setUp({});
    dead.push("a", "b");
    expect(await upload(ORIGINAL, { hasFooter: true })).toBe("TOO_FEW_COPIES");
    dead.length = 0;
    expect(await upload(ORIGINAL)).toBe("acknowledged");
    expect(file.write).not.toHaveBeenCalled();
  });

  test("does not wait for a Go node, which cannot withdraw a replica", async () => {
    const { c, upload, openCount, log } = setUp({ a: ORIGINAL, b: ORIGINAL }, "a");
    Object.assign(c, { withdraw: undefined });
    await upload(TWIN);
    expect(openCount()).toBe(0);
    expect(log.error).toHaveBeenCalledWith({ key: KEY, node: "c" }, expect.stringContaining("Go node"));
  });

  test("gives up on a replica that stays unreadable for an hour", async () => {
    const { b, stepAfter, held, openCount } = await withStrayTwin();
    b.onHas = "unknown";
    for (let minute = 1; minute < 60; minute++) await stepAfter(60_000);
    expect(openCount()).toBe(1);
    await stepAfter(60_000);
    expect(openCount()).toBe(0);
    expect(held()).toEqual(["original", "original", "twin"]);
  });

  test("has one entry for repeated bytes, and drops the oldest one when it is full", () => {
    const { file, log } = setUp({});
    const rejected = new RejectedUploads(file, log);
    for (let i = 0; i <= REJECTED_UPLOADS_MAX_COUNT; i++) rejected.add({ key: KEY, sha256: `${i}`, nodes: ["a"] });
    rejected.add({ key: KEY, sha256: "5", nodes: ["b"] });
    expect(rejected.all).toHaveLength(REJECTED_UPLOADS_MAX_COUNT);
    expect(rejected.all[0]?.sha256).toBe("1");
    expect(rejected.all.at(-1)).toEqual({ key: KEY, sha256: "5", nodes: ["a", "b"] });
    expect(log.warn).toHaveBeenCalledTimes(1);
  });
});
