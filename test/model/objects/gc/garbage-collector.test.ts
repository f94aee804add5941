import { Pacer } from "../../../../src/core/async/steps.ts";
import type { Key } from "../../../../src/core/key.ts";
import { Buckets } from "../../../../src/model/buckets/buckets.ts";
import { BANS } from "../../../../src/model/metadata/store/gc.ts";
import { Backups, HOLD_MS } from "../../../../src/model/objects/gc/backups.ts";
import { GarbageCollector } from "../../../../src/model/objects/gc/garbage-collector.ts";
import { Steps } from "../../../conformance/steps.ts";
import { slow, whileBlocked } from "../../../support/fakes/slow.ts";
import { spyLog, stub } from "../../../support/fakes/stub.ts";
import { unwiredNode } from "../../../support/fakes/unwired-node.ts";
import { LinkedNodes } from "../../../support/metadata/linked-nodes.ts";
import { KEEP_MS, openObjectNodes } from "../../../support/metadata/object-nodes.ts";
import { replicatorStub } from "../../../support/metadata/replicator.ts";
import { addObject, failingAfter, recordsOf } from "../../../support/metadata/rows.ts";

const TWO_DAYS_MS = 2 * 86_400_000;

/** Two nodes with a quorum of one. The removal runs on the first. */
async function openPair(removeReplica: (key: Key) => Promise<void> = async () => undefined) {
  const network = await LinkedNodes.open(["a", "b"], 1);
  const { clock, parts, metastores, replicators } = network;
  const own = { metastore: metastores.a, replicator: replicators.a, view: () => network.viewOf("a") };
  const collector = new GarbageCollector({
    ...unwiredNode().collector,
    ...parts,
    ...own,
    buckets: new Buckets(metastores.a),
    removeReplica,
    keepMs: 7 * 86_400_000,
  });
  return { clock, network, metastores, replicators, collector };
}

const { signal } = new AbortController();
const upload = { bucket: "docs", name: "a", expiresMs: null, sizeBytes: 0, details: '{"parts":[]}' };

it("keeps an object whose upload looks abandoned to a node that missed its end", async () => {
  const { clock, network, metastores, replicators, collector } = await openPair();
  const id = metastores.b.newId();
  await metastores.b.write("begin", { id, ...upload });
  await replicators.a.pull("all");
  network.apart = "b";
  await metastores.b.write("publish", id);
  await clock.advance(TWO_DAYS_MS);
  await collector.step(signal);
  network.apart = "";
  await replicators.a.pull("all");
  await replicators.b.pull("all");
  expect(metastores.b.table.find("docs", "a")?.id).toBe(id);
  expect(metastores.a.table.find("docs", "a")?.id).toBe(id);
});

it("lets requests pass while it goes through many deleted blobs", async () => {
  let removed = 0;
  let removedAtNextTurn: number | undefined;
  const { clock, metastores, collector } = await openPair(async () => {
    if (removed++ > 0) return;
    setImmediate(() => {
      removedAtNextTurn = removed;
    });
  });
  await metastores.a.records.atomically((batch) => {
    for (let i = 0; i < 500; i++) batch.put(BANS, `sha1:${String(i).padStart(40, "0")}`, {});
  });
  const startMs = clock.nowMs();
  jest.spyOn(clock, "nowMs").mockImplementation(() => startMs + removed / 50);
  await collector.step(signal);
  expect(removedAtNextTurn).toBeLessThanOrEqual(200);
  expect(removed).toBeGreaterThanOrEqual(500);
});

it("removes leftovers early", async () => {
  const key = `sha1:${"a".repeat(40)}` as Key;
  const { clock, metastores, replicators, collector } = await openPair();
  const id = metastores.a.newId();
  await metastores.a.write("begin", { id, ...upload, details: JSON.stringify({ parts: [{ key, sizeBytes: 1 }] }) });
  await metastores.a.write("abandon", id);
  await replicators.b.pull("all");
  await clock.advance(TWO_DAYS_MS);
  await collector.removeLeftovers(TWO_DAYS_MS / 2);
  expect(metastores.a.isDeleted(key)).toBe(true);
});

it("does not finish a purge while a banned replica can't be removed", async () => {
  const { metastores, collector } = await openPair(jest.fn().mockRejectedValueOnce(new Error("EIO")));
  await metastores.a.records.atomically((batch) => batch.put(BANS, `sha1:${"a".repeat(40)}`, {}));
  jest.spyOn(metastores.a.table, "purgeMark").mockReturnValue(1);
  await collector.step(signal);
  expect(collector.collectedPurgeMark).toBe(0);
  await collector.step(signal);
  expect(collector.collectedPurgeMark).toBe(1);
});

it("ends an abandoned upload when all members respond", async () => {
  const { clock, metastores, collector } = await openPair();
  const id = metastores.b.newId();
  await metastores.b.write("begin", { id, ...upload });
  await collector.step(signal);
  await clock.advance(TWO_DAYS_MS);
  await collector.step(signal);
  expect(metastores.a.table.version(id)?.state).toBe("gone");
});

it("reports a blob that was deleted on another node when this node knows that", async () => {
  const key = `sha1:${"0".repeat(40)}`;
  const known: string[][] = [];
  const onRemoval = () => void known.push([...pair.metastores.a.table.bannedBlobs()]);
  const pair = await openPair();
  pair.network.onRemoval = onRemoval;
  await addObject(pair.metastores.b, "", `blobs/${key}`);
  await pair.replicators.a.pull("all");
  expect(known).toEqual([[key]]);
});

it("removes the other deleted blobs if the disk can't delete one, and tries it again", async () => {
  const keys = [1, 2, 3].map((digit) => `sha1:${String(digit).repeat(40)}` as Key);
  const [first] = keys;
  const broken = new Set([first]);
  const removed: Key[] = [];
  const { metastores, collector } = await openPair(async (key) => {
    if (broken.has(key)) throw new Error("EIO");
    removed.push(key);
  });
  for (const key of keys) await addObject(metastores.a, "", `blobs/${key}`);
  await collector.step(signal);
  expect(removed).toEqual(expect.arrayContaining(keys.slice(1)));
  expect(removed).not.toContain(first);
  broken.clear();
  await collector.step(signal);
  expect(removed).toContain(first);
});

it("removes the data of deleted objects when an operator purges them, but not those of later ones", async () => {
  const removed: Key[] = [];
  const { clock, network, metastores, replicators, collector } = await openPair(async (key) => {
    removed.push(key);
  });
  const keys = [1, 2, 3].map((digit) => `sha1:${String(digit).repeat(40)}` as Key);
  const deleteFile = async (key: Key | undefined) => {
    const id = metastores.b.newId();
    const details = JSON.stringify({ parts: [{ key, sizeBytes: 1, blobBytes: 2 }] });
    await metastores.b.write("begin", { ...upload, id, sizeBytes: 1, details });
    await metastores.b.write("publish", id);
    await metastores.b.write("remove", "docs", "a");
  };
  const step = async () => {
    await replicators.a.pull("all");
    await collector.step(signal);
    return removed;
  };
  await deleteFile(keys[0]);
  expect(await step()).toEqual([]);
  await addObject(metastores.b, "", "purged-files");
  expect(await step()).toEqual(keys.slice(0, 1));
  network.apart = "b";
  await deleteFile(keys[1]);
  await addObject(metastores.b, "", "purged-files");
  await clock.advance(3_600_000);
  await deleteFile(keys[2]);
  network.apart = "";
  expect(await step()).toEqual(keys.slice(0, 2));
  await addObject(metastores.b, "", "purged-files");
  expect(new Set(await step())).toEqual(new Set(keys));
});

it("knows after a purge which keys were deleted, so that late uploads do not bring them back", async () => {
  const { metastores, collector } = await openPair();
  const id = metastores.a.newId();
  await metastores.a.write("putDeleteMarker", "docs", "b", id);
  await metastores.a.write("end", id);
  await addObject(metastores.a, "", "purged-files");
  await collector.step(signal);
  expect(metastores.a.table.hasDeleteMarker("docs", "b")).toBe(true);
});

it("ends parts that a crash left after their upload was complete", async () => {
  const { clock, metastores, collector } = await openPair();
  const { a } = metastores;
  const complete = a.newId();
  const open = a.newId();
  await a.write("begin", { id: complete, ...upload });
  await a.write("begin", { id: open, ...upload, name: "b" });
  const parts: string[] = [];
  for (const id of [complete, open]) {
    const part = a.newId();
    parts.push(part);
    await a.write("begin", { ...upload, id: part, bucket: "", name: `parts/${id}/00001` });
    await a.write("publish", part);
  }
  await a.write("publish", complete);
  const states = () => parts.map((id) => a.table.version(id)?.state);
  await collector.step(signal);
  expect(states()).toEqual(["live", "live"]); // the node may be about to end them
  await clock.advance(TWO_DAYS_MS);
  await collector.step(signal);
  expect(states()[0]).toBe("gone");
  expect(a.table.version(complete)?.state).toBe("live");
});

it("removes nothing after its start before it has heard what the others have changed", async () => {
  const removed: string[] = [];
  const { clock, network, metastores, replicators, collector } = await openPair(async (key) => void removed.push(key));
  const key = `sha1:${"1".repeat(40)}`;
  await addObject(metastores.a, "", `blobs/${key}`);
  await replicators.b.pull("all");
  network.apart = "b";
  await metastores.b.write("remove", "", `blobs/${key}`); // it is allowed again
  await clock.advance(5_000);
  expect(await collector.step(signal)).toMatchObject({ afterMs: expect.any(Number) });
  network.apart = "";
  await collector.step(signal);
  expect(removed).toEqual([]);
});

it("ends expired objects by the clocks of most nodes, and none while these are unknown", async () => {
  const { clock, network, metastores, collector } = await openPair();
  const { a } = metastores;
  const id = a.newId();
  await a.write("begin", { id, ...upload, expiresMs: clock.wallMs() + 1_000 });
  await a.write("publish", id);
  network.apart = "b";
  await clock.advance(120_000);
  await collector.step(signal);
  expect(a.table.version(id)?.state).toBe("live");
  network.apart = "";
  await collector.step(signal);
  expect(a.table.version(id)?.state).toBe("gone");
});

it("tries again soon while the node has not joined, but not while only the clocks are unknown", async () => {
  const { network, metastores, collector } = await openPair();
  jest.spyOn(metastores.a.clock, "certainMs").mockReturnValue(null);
  const view = jest.spyOn(metastores.a.clock, "view");
  view.mockReturnValue({ ...network.viewOf("a"), joined: false });
  expect(await collector.step(signal)).toEqual({ afterMs: 1_000 });
  view.mockReturnValue({ ...network.viewOf("a"), joined: true });
  expect(await collector.step(signal)).toBe("idle");
});

it("ends no object while too few nodes respond to say which rules are in force", async () => {
  const { clock, metastores, replicators, collector } = await openPair();
  const { a } = metastores;
  const id = a.newId();
  await a.write("begin", { id, ...upload, expiresMs: clock.wallMs() - 1_000 });
  await a.write("publish", id);
  jest.spyOn(replicators.a, "pull").mockResolvedValueOnce([]).mockResolvedValueOnce(["b"]); // the quorum, then a majority
  await collector.step(signal);
  expect(a.table.version(id)?.state).toBe("live");
  await collector.step(signal);
  expect(a.table.version(id)?.state).toBe("gone");
});

it.each(["ends", "is killed"])("keeps deleted bytes for a running backup until it %s", async (end) => {
  const removed: Key[] = [];
  const { clock, metastores, collector } = await openPair(async (key) => void removed.push(key));
  const backups = new Backups(metastores.a);
  const id = metastores.a.newId();
  const key = `sha1:${"1".repeat(40)}`;
  await backups.hold("one");
  const details = JSON.stringify({ parts: [{ key, sizeBytes: 1, blobBytes: 2 }] });
  await metastores.a.write("begin", { ...upload, id, sizeBytes: 1, details });
  await metastores.a.write("publish", id);
  await metastores.a.write("remove", "docs", "a");
  await clock.advance(4 * TWO_DAYS_MS);
  await backups.hold("one");
  await backups.release("another");
  await collector.step(signal);
  expect(removed).toEqual([]);
  await (end === "ends" ? backups.release("one") : clock.advance(HOLD_MS));
  await collector.step(signal);
  expect(removed).toEqual([key]);
});

it("replicates expiries and evictions, removes the data after the keep period, and the versions a day later", async () => {
  const { a, b, clock, network, drives } = await openObjectNodes();
  const stepAfter = async (ms: number) => {
    await clock.advance(ms);
    await network.round();
    await a.collector.step(signal);
    expect(a.disk.pendingWrites).toBe(0);
  };
  await a.objects.bucketRequests.set("docs", { ttlSeconds: 2 });
  const { version } = await a.put("expired");
  await stepAfter(3_000);
  expect(b.metastore.find("docs", "a")).toBeNull();
  await a.put("evicted", { bucket: "cache" });
  await a.objects.bucketRequests.set("cache", { maxBytes: 1 });
  await stepAfter(0);
  expect(b.metastore.find("cache", "a")).toBeNull();
  expect(await a.textOf(version)).toBe("expired");
  await stepAfter(KEEP_MS + 1_000);
  expect(drives[0].blobs.size).toBe(0);
  expect(a.metastore.table.version(version.id)).not.toBeNull();
  await stepAfter(TWO_DAYS_MS);
  expect(a.metastore.table.version(version.id)).toBeNull();
});

it("waits for peers to store its expiries, so that they do not fall behind", async () => {
  const { a, b, clock } = await openObjectNodes();
  await a.put("expired", { expiresMs: clock.wallMs() });
  const peerDisk = slow(b.metastore.write);
  b.metastore.write = peerDisk;
  await whileBlocked(peerDisk, () => a.collector.step(signal));
});

it("fails a step if any one of its writes fails", async () => {
  async function withExpiredObjects() {
    const { a, clock } = await openObjectNodes({ names: "a", quorum: 1 });
    await a.objects.bucketRequests.set("docs", { ttlSeconds: 1, maxBytes: 100 });
    await a.put("by the bucket's TTL");
    await a.put("by its own expiry", { bucket: "other", expiresMs: clock.wallMs() });
    await clock.advance(2_000);
    return a;
  }
  const healthy = await withExpiredObjects();
  const write = jest.spyOn(healthy.metastore, "write");
  await healthy.collector.step(signal);
  expect(write).toHaveBeenCalled();
  for (const count of write.mock.calls.keys()) {
    const { metastore, collector } = await withExpiredObjects();
    await expect(failingAfter(metastore, count, () => collector.step(signal))).rejects.toThrow("full");
  }
});

it("keeps deleted data for a backup that only a peer knows of", async () => {
  const { a, b, clock, drives } = await openObjectNodes();
  await b.collector.step(signal);
  await b.put("old");
  await a.objects.backups.hold("one");
  await b.metastore.write("remove", "docs", "a");
  await clock.advance(2 * KEEP_MS);
  await a.objects.backups.hold("one");
  jest.spyOn(b.metastore.clock, "certainMs").mockReturnValue(clock.wallMs());
  await b.collector.step(signal);
  expect(drives[0].blobs.size).toBe(1);
});

describe("a step of the removal", () => {
  const DAY_MS = 86_400_000;
  const NOW_MS = 1e12;
  const EARLIER = `sha1:${"e".repeat(40)}`;

  function setUp(self = "b") {
    const steps = new Steps().answer("beginRemoval", []);
    const log = spyLog();
    const table = {
      versionVector: jest.fn(() => ({ a: 1 })),
      hasEnded: () => true,
      hasOpenProposal: jest.fn(() => false),
      bannedBlobs: () => ["recent"],
      bansSince: () => [],
      nextCollectedBlob: (from: string) => (from <= EARLIER ? EARLIER : undefined),
      hasOldDeletions: jest.fn(() => false),
      recall: () => undefined,
      erasureTask: () => null,
      totalsOf: () => ({ bytes: 10 }),
      ended: jest.fn((): string[] => []),
      expired: jest.fn(() => ["old"]),
      purgedMs: () => 5,
      purgeMark: () => 5,
      hasPurgedPlaces: () => false,
    };
    const clock = { certainMs: () => NOW_MS, wallMs: () => NOW_MS, isOwnWrong: false };
    const others = [..."abc"].filter((uuid) => uuid !== self).map((uuid) => ({ uuid, live: uuid !== "a" }));
    const collector = new GarbageCollector(
      stub({
        ...unwiredNode().collector,
        ...steps.slow({ removeReplica: null }),
        log,
        keepMs: 7,
        metastore: {
          records: recordsOf(steps),
          table,
          clock,
          pacer: () => new Pacer({ nowMs: () => 0 }),
          endObjects: (ids: string[]) => steps.take("endAll", [ids], undefined),
          write: (name: string, ...args: unknown[]) => steps.take(name, args, 0),
        },
        buckets: {
          listInSteps: async () => ["docs"],
          retainAll: async () => undefined,
          takeOverOutlived: async () => undefined,
          ownKeepMs: () => new Map(),
          rule: () => ({ ttlSeconds: 2, coversLegacyObjects: true }),
          settings: () => ({ maxBytes: 9 }),
        },
        replicator: { ...replicatorStub(steps), nodesWith: ({ a = 0 }) => (a > 1 ? [] : others) },
        view: () => ({ self }),
      }),
    );
    return { steps, log, table, clock, step: (given = signal) => collector.step(given) };
  }

  it("abandons uploads after a day, and forgets versions a day after their bytes", async () => {
    const { steps, table, step } = setUp();
    await step();
    expect(table.ended.mock.lastCall).toEqual([NOW_MS, NOW_MS - DAY_MS, 200, expect.any(Function)]);
    expect(table.expired.mock.lastCall).toEqual(["docs", { untilMs: NOW_MS - 2_000, coversLegacyObjects: true }, 200]);
    expect(steps.args).toMatchObject({
      correctPast: ["all"],
      endAll: [["old"]],
      spread: [1],
      shrink: ["docs", 9],
      beginRemoval: [NOW_MS - 7, 200, 5, { a: 1 }],
      purge: [NOW_MS - 7 - DAY_MS, { a: 1 }, 200],
    });
  });

  it("abandons no upload and removes no parts while a proposal may still publish them", async () => {
    const { steps, table, step } = setUp();
    table.hasOpenProposal.mockReturnValue(true);
    await step();
    expect([table.ended.mock.lastCall, steps.args["beginRemoval"]?.at(-1)]).toEqual([
      [NOW_MS, 0, 200, expect.any(Function)],
      {},
    ]);
  });

  it("goes on at once after it has ended many marks of deletions", async () => {
    const { steps, step } = setUp();
    steps.answer("endDeleteMarkers", 999);
    expect(await step()).toBe("busy");
  });

  it("ends objects in place of a first node that lacks changes for 30 seconds", async () => {
    const { steps, table, clock, step } = setUp("c");
    table.versionVector.mockReturnValue({ a: 2 });
    const ends = [];
    for (const ms of [0, 29_999, 30_000]) {
      clock.wallMs = () => NOW_MS + ms;
      await step();
      ends.push("endAll" in steps.args);
    }
    expect(ends).toEqual([false, false, true]);
  });

  it("leaves it to the first live node to end objects, and checks old deletions once", async () => {
    const { steps, step } = setUp("c");
    const removed: string[] = [];
    steps.answer("catchUp", ["b"], []).answer("removeReplica", (key: string) => removed.push(key));
    expect(await step()).toEqual({ afterMs: 1_000 });
    expect(removed).toEqual([]);
    await step();
    await step();
    expect(removed.toSorted()).toEqual(["recent", EARLIER]);
    expect(steps.args).not.toHaveProperty("endAll");
  });

  it.each([
    ["shrink", 198, "idle"],
    ["shrink", 199, "busy"],
    ["purge", 200, "busy"],
  ])("with one expired object and a %s of %i is %s", async (name, count, result) => {
    const { steps, step } = setUp();
    steps.answer(name, count);
    expect(await step()).toBe(result);
  });

  it.each([
    { purgedCount: 0, batchCount: 100 },
    { purgedCount: 200, batchCount: 1 },
  ])(
    "forgets $batchCount batches of old deletions after purging $purgedCount rows",
    async ({ purgedCount, batchCount }) => {
      const { steps, table, step } = setUp();
      steps.answer("purge", purgedCount);
      table.hasOldDeletions.mockReturnValue(true);
      await step();
      expect(steps.args["forgetOldDeletions"]).toEqual([NOW_MS, 200]);
      expect(table.hasOldDeletions).toHaveBeenCalledTimes(batchCount);
    },
  );

  it("notes only the versions whose replicas are gone", async () => {
    const { steps, log, step } = setUp();
    steps.answer(
      "beginRemoval",
      [..."ab"].map((id) => ({ id, details: { parts: [{ key: id }] } })),
    );
    steps.answer("removeReplica", (key: string) => key === "a" && Promise.reject(new Error("EIO")));
    await step();
    expect(steps.args["endRemoval"]).toEqual([["b"]]);
    expect(log.warn.mock.calls.length).toBe(1);
    await step(AbortSignal.abort());
    expect(steps.args["endRemoval"]).toEqual([[]]);
  });

  it("logs once each time that the clock becomes wrong", async () => {
    const { clock, log, step } = setUp();
    const counts: number[] = [];
    for (const isWrong of [true, true, false, true]) {
      clock.isOwnWrong = isWrong;
      await step();
      counts.push(log.error.mock.calls.length);
    }
    expect(counts).toEqual([1, 1, 1, 2]);
  });
});
