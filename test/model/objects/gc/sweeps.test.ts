import type { Key } from "../../../../src/core/key.ts";
import { BANS } from "../../../../src/model/metadata/store/gc.ts";
import { LAST_PURGE } from "../../../../src/model/metadata/store/versions/horizons.ts";
import { BanSweep } from "../../../../src/model/objects/gc/ban-sweep.ts";
import { DeletionSweep, SWEEP_EVERY_MS, SWEEP_LOOKUP_COUNT } from "../../../../src/model/objects/gc/deletion-sweep.ts";
import { LinkedNodes } from "../../../support/metadata/linked-nodes.ts";

const { signal } = new AbortController();

function hashAt(index: number): Key {
  return `sha1:${index.toString(16).padStart(40, "0")}` as Key;
}

/** The first of two nodes remembers the deletion of the lowest hashes. */
async function setUp(deletionCount = 0) {
  const network = await LinkedNodes.open(["a", "b"], 1);
  const metastore = network.metastores.a;
  metastore.table.exec(`WITH RECURSIVE numbers (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM numbers LIMIT ${deletionCount})
    INSERT INTO deleted_blobs SELECT printf('sha1:%040x', i), 0 FROM numbers`);
  const tried: Key[] = [];
  const failing = new Set<Key>();
  const tryRemove = async (key: Key) => {
    tried.push(key);
    return !failing.has(key);
  };
  return { network, metastore, tried, failing, options: { metastore, tryRemove } };
}

describe("the sweep of past deletions", () => {
  const MANY_COUNT = SWEEP_LOOKUP_COUNT + 10;

  it("finds a replica that has come back with a few lookups, and spares the others", async () => {
    const { metastore, tried, options } = await setUp(1_000);
    const replicas = [hashAt(700), hashAt(2_000)];
    const lookups = jest.spyOn(metastore.table, "nextCollectedBlob");
    await new DeletionSweep({ ...options, nextReplica: (from) => replicas.find((key) => key >= from) }).step(signal);
    expect(tried).toEqual([hashAt(700)]);
    expect(lookups.mock.calls.length).toBeLessThan(10);
  });

  it("rests after a bounded step, continues there after a restart, and then covers the beginning too", async () => {
    const { network, tried, options } = await setUp(MANY_COUNT);
    const first = new DeletionSweep(options);
    await first.step(signal);
    await first.step(signal);
    expect(tried.splice(0).length).toBe(SWEEP_LOOKUP_COUNT);

    const restarted = new DeletionSweep(options);
    for (let step = 0; step < 3; step++) {
      await restarted.step(signal);
      await network.clock.advance(SWEEP_EVERY_MS);
    }
    expect(tried[0]).toBe(hashAt(SWEEP_LOOKUP_COUNT));
    expect(tried.length).toBe(MANY_COUNT);
    expect(new Set(tried).size).toBe(MANY_COUNT);
  });

  it("does not rest during a purge", async () => {
    const { metastore, tried, options } = await setUp(MANY_COUNT);
    await metastore.records.put(LAST_PURGE, "", {});
    await new DeletionSweep(options).step(signal);
    expect(tried.length).toBe(MANY_COUNT);
  });

  it("begins again after a full copy of the metadata, and does not rest then", async () => {
    const { metastore, tried, options } = await setUp(MANY_COUNT);
    const sweep = new DeletionSweep(options);
    await sweep.step(signal);
    metastore.wholeAnswersCount++;
    await sweep.step(signal);
    expect(tried.length).toBe(SWEEP_LOOKUP_COUNT + MANY_COUNT);
  });

  it("is repeated until every replica is gone", async () => {
    const { tried, failing, options } = await setUp(1);
    const sweep = new DeletionSweep(options);
    failing.add(hashAt(0));
    await sweep.step(signal);
    failing.clear();
    await sweep.step(signal);
    await sweep.step(signal);
    expect(tried).toEqual([hashAt(0), hashAt(0)]);
  });

  it("skips a garbled hash", async () => {
    const { metastore, tried, options } = await setUp(2);
    metastore.table.run("INSERT INTO deleted_blobs VALUES (?, 0)", `${hashAt(0)}?`);
    await new DeletionSweep(options).step(signal);
    expect(tried).toEqual([hashAt(0), hashAt(1)]);
  });
});

describe("the sweep of bans", () => {
  it("handles only new bans, also those of a peer, until a pass over all is due", async () => {
    const { network, metastore, tried, options } = await setUp();
    const sweep = new BanSweep(options);
    await metastore.records.put(BANS, hashAt(1), {});
    await sweep.step(signal);
    expect(tried.splice(0)).toEqual([hashAt(1)]);

    await network.metastores.b.records.put(BANS, hashAt(2), {});
    await network.replicators.a.pull("all");
    await metastore.records.put(BANS, hashAt(3), {});
    await metastore.records.delete(BANS, hashAt(3));
    await sweep.step(signal);
    await sweep.step(signal);
    expect(tried.splice(0)).toEqual([hashAt(2)]);

    await network.clock.advance(60_000);
    await sweep.step(signal);
    expect(tried.splice(0)).toEqual([hashAt(1), hashAt(2)]);

    await metastore.records.put(LAST_PURGE, "", {});
    await sweep.step(signal);
    expect(tried).toEqual([hashAt(1), hashAt(2)]);
  });
});
