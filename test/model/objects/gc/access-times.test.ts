import { silentLogger } from "../../../../src/core/log.ts";
import { SystemRandom } from "../../../../src/core/random.ts";
import type { ObjectVersion } from "../../../../src/model/metadata/object-version.ts";
import { MetadataStore } from "../../../../src/model/metadata/store/metadata-store.ts";
import { AccessTimes } from "../../../../src/model/objects/gc/access-times.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";
import { spyLog, stub } from "../../../support/fakes/stub.ts";
import { unwiredNode } from "../../../support/fakes/unwired-node.ts";

const HOUR_MS = 3_600_000;

async function setUp(maxBytes: number | null = 1_000) {
  const clock = new ManualClock();
  const parts = { clock, random: new SystemRandom(), log: silentLogger() };
  const metastore = await MetadataStore.open({ hooks: unwiredNode().metastore, path: ":memory:", ...parts });
  const accessTimes = new AccessTimes({ metastore, buckets: { evicts: () => maxBytes !== null }, ...parts });
  const written = jest.spyOn(metastore, "write");
  const put = async (name: string) => {
    const id = metastore.newId();
    const details = JSON.stringify({ parts: [], modifiedMs: clock.wallMs() });
    await metastore.write("begin", { id, bucket: "cache", name, expiresMs: null, sizeBytes: 10, details });
    await metastore.write("publish", id);
    await clock.advance(HOUR_MS);
  };
  const find = (name: string) => metastore.table.find("cache", name) as ObjectVersion;
  for (const name of ["a", "b", "c", "d"]) await put(name);
  written.mockClear();
  return { clock, metastore, accessTimes, written, find };
}

it("keeps an object that is old but in use, with one write for many uses", async () => {
  const { clock, metastore, accessTimes, written, find } = await setUp();
  for (let i = 0; i < 100; i++) accessTimes.note([find("a")]);
  await clock.advance(1_000);
  for (let i = 0; i < 100; i++) accessTimes.note([find("a")]);
  await clock.advance(1_000);
  expect(written.mock.calls.map(([name]) => name)).toEqual(["use"]);
  await metastore.write("shrink", "cache", 20);
  expect([find("a"), find("b"), find("c"), find("d")].map((file) => file?.name)).toEqual([
    "a",
    undefined,
    undefined,
    "d",
  ]);
});

it("writes nothing for an object that was stored or used not long ago", async () => {
  const { clock, accessTimes, written, find } = await setUp();
  accessTimes.note([find("d")]);
  await clock.advance(1_000);
  expect(written).not.toHaveBeenCalled();
});

it("writes nothing for a bucket without a limit", async () => {
  const { clock, accessTimes, written, find } = await setUp(null);
  accessTimes.note([find("a")]);
  await clock.advance(1_000);
  expect(written).not.toHaveBeenCalled();
});

it("lets an object be removed before those that it needs", async () => {
  const { clock, metastore, accessTimes, find } = await setUp();
  accessTimes.noteNeeded(find("d"), [find("b"), find("c")]);
  await clock.advance(1_000);
  expect(find("d").lastAccessMs).toBe(find("b").details.modifiedMs);
  await metastore.write("shrink", "cache", 30);
  expect(find("a")).toBeNull();
});

describe("in a bucket that covers 10 s", () => {
  const usedAt = (lastAccessMs: number, id = "a") => stub<ObjectVersion>({ id, bucket: "cache", lastAccessMs });

  function covering() {
    const clock = new ManualClock(20_000);
    const log = spyLog();
    const write = jest.fn().mockRejectedValue(new Error("full"));
    const leastUsedMs = jest.fn(() => 10_000);
    const accessTimes = new AccessTimes(
      stub({
        metastore: { clock, write, table: { leastUsedMs } },
        buckets: { evicts: () => true },
        clock,
        log,
      }),
    );
    return { clock, log, write, leastUsedMs, accessTimes };
  }

  it("writes uses from the older 5 s, and reads the oldest one once a second", async () => {
    const { clock, log, write, leastUsedMs, accessTimes } = covering();
    accessTimes.note([usedAt(15_000)]);
    accessTimes.note([usedAt(15_001, "newer")]);
    accessTimes.noteNeeded(usedAt(1, "as old"), [usedAt(1)]);
    await clock.advance(1_000);
    accessTimes.note([usedAt(10_000, "b")]);
    await clock.advance(1_000);
    expect(write.mock.calls).toEqual([
      ["use", new Map([["a", 20_000]])],
      ["use", new Map([["b", 21_000]])],
    ]);
    expect(leastUsedMs.mock.calls.length).toBe(2);
    expect(log.debug.mock.calls.length).toBe(2);
  });

  it("writes at most 10,000 uses a second", async () => {
    const { clock, write, accessTimes } = covering();
    accessTimes.note(Array.from({ length: 10_001 }, (_, i) => usedAt(0, `${i}`)));
    await clock.advance(1_000);
    expect(write.mock.lastCall[1].size).toBe(10_000);
  });
});
