import { MIB } from "../../../../src/core/limits.ts";
import { reserveFor } from "../../../../src/core/space-policy.ts";
import {
  FOR_PEER_EVERY_MS,
  KEPT_MIN_MS,
  PEER_PATIENCE_MS,
  SpaceReclaimer,
} from "../../../../src/model/objects/gc/space-reclaimer.ts";
import { ManualClock, settle } from "../../../support/fakes/manual-clock.ts";
import { spyLog, stub } from "../../../support/fakes/stub.ts";

test.each([
  { leftoverBytes: 0, soonFreeBytes: 0, historyBytes: 1_000 },
  { leftoverBytes: 300, soonFreeBytes: 500, historyBytes: 200 },
  { leftoverBytes: 1_000, soonFreeBytes: 0, historyBytes: 0 },
  { leftoverBytes: 0, soonFreeBytes: 1_000, historyBytes: 0 },
  { leftoverBytes: 300, soonFreeBytes: 0, historyBytes: 0, historyGivesWay: false },
])(
  "history gives only what leftovers and compaction don't: %j",
  async ({ leftoverBytes, soonFreeBytes, historyBytes, historyGivesWay = true }) => {
    const size = { totalBytes: 1_000 * MIB, keepFreeBytes: 0 };
    const volume = { ...size, freeBytes: reserveFor("history", size) - 1_000 };
    let takenBytes = 0;
    const endOfOldest = (sizeBytes: number) => {
      takenBytes += sizeBytes;
      return 1;
    };
    const removeLeftovers = async () => {
      volume.freeBytes += leftoverBytes;
      return true;
    };
    const reclaimer = new SpaceReclaimer(
      stub({
        metastore: { clock: { certainMs: () => 0 }, table: { endOfOldest } },
        buckets: { ownKeepMs: () => new Map() },
        collector: { removeLeftovers, removeEarly: async () => 1 },
        history: { reclaimedUntilMs: 0 },
        writes: { volume, soonFreeBytes, lackingBytes: () => 0, look: async () => undefined },
        historyGivesWay,
        clock: new ManualClock(),
        log: spyLog(),
      }),
    );
    for (let i = 0; i < 3; i++) {
      await reclaimer.makeRoom(0);
      await settle();
    }
    expect(volume.freeBytes).toBe(reserveFor("history", size) - 1_000 + leftoverBytes);
    expect(takenBytes).toBe(historyBytes);
  },
);

describe("a node with room, beside a peer that has none for metadata,", () => {
  const GIB = 1_024 * MIB;
  const HEALTHY = { live: true, peer: { isGo: false } };

  function setUp({ shortage = "metadata", live = true, third = {}, isFirst = true, historyGivesWay = true } = {}) {
    const clock = new ManualClock();
    const peer = { ...HEALTHY, uuid: "full", baseUrl: "http://full", live, shortage };
    const endOfOldest = jest.fn(() => 1);
    const removeEarly = jest.fn(async () => 1);
    const log = spyLog();
    const reclaimer = new SpaceReclaimer(
      stub({
        metastore: { clock: { certainMs: () => 0 }, table: { endOfOldest } },
        buckets: { ownKeepMs: () => new Map([["archive", 1]]) },
        view: () => ({
          self: "own",
          nodes: [{ ...HEALTHY, uuid: "own" }, peer, { ...HEALTHY, uuid: "third", ...third }],
        }),
        collector: { removeEarly, isFirst: () => isFirst },
        history: { reclaimedUntilMs: 0 },
        writes: { volume: { totalBytes: 1_000 * GIB, keepFreeBytes: 20 * GIB }, look: async () => undefined },
        historyGivesWay,
        clock,
        log,
      }),
    );
    const checkAfter = async (ms: number) => {
      await clock.advance(ms);
      reclaimer.makeRoomForPeer();
      await settle();
    };
    return { peer, endOfOldest, removeEarly, log, checkAfter };
  }

  test("removes the oldest history after a minute, and more only after an hour", async () => {
    const { endOfOldest, removeEarly, log, checkAfter } = setUp();
    await checkAfter(0);
    await checkAfter(PEER_PATIENCE_MS - 1);
    expect(removeEarly).not.toHaveBeenCalled();

    await checkAfter(1);
    await checkAfter(FOR_PEER_EVERY_MS - 1);
    expect(endOfOldest.mock.calls).toEqual([[GIB, -KEPT_MIN_MS, ["archive"]]]);
    expect(removeEarly).toHaveBeenCalledTimes(1);
    expect(log.warn).toHaveBeenCalledWith({}, expect.stringContaining("the disk of http://full is nearly full"));

    await checkAfter(1);
    expect(removeEarly).toHaveBeenCalledTimes(2);
  });

  test("removes no more history because the peer restarts", async () => {
    const { peer, removeEarly, checkAfter } = setUp();
    for (const live of [true, false, true, false, true]) {
      peer.live = live;
      await checkAfter(0);
      await checkAfter(PEER_PATIENCE_MS);
    }
    expect(removeEarly).toHaveBeenCalledTimes(1);
  });

  test("restarts its wait if the peer has had room in between", async () => {
    const { peer, removeEarly, checkAfter } = setUp();
    await checkAfter(0);
    peer.shortage = "rescue";
    await checkAfter(PEER_PATIENCE_MS);
    peer.shortage = "metadata";
    await checkAfter(PEER_PATIENCE_MS);
    expect(removeEarly).not.toHaveBeenCalled();
  });

  test.each([
    { historyGivesWay: false },
    { shortage: "rescue" },
    { live: false },
    { third: { live: false } },
    { third: { draining: true } },
    { isFirst: false },
  ])("keeps the history with %j", async (situation) => {
    const { removeEarly, checkAfter } = setUp(situation);
    await checkAfter(0);
    await checkAfter(FOR_PEER_EVERY_MS);
    expect(removeEarly).not.toHaveBeenCalled();
  });
});

test.each([
  { peer: { live: true, draining: true }, historyGivesWay: true, sparesHistory: true },
  { peer: { live: true, draining: false }, historyGivesWay: true, sparesHistory: false },
  { peer: { live: false, draining: true }, historyGivesWay: true, sparesHistory: false },
  { peer: { live: true, draining: true }, historyGivesWay: false, sparesHistory: false },
])("repair spares the history only while a running node drains: %j", ({ peer, historyGivesWay, sparesHistory }) => {
  const reclaimer = new SpaceReclaimer(stub({ view: () => ({ nodes: [peer] }), historyGivesWay }));
  expect(reclaimer.sparesHistory).toBe(sparesHistory);
});

test.each([true, false])(
  "a drain spares the history beside a node that is down only if that is awaited: %s",
  (awaited) => {
    const nodes = [
      { live: true, draining: true },
      { live: false, awaited },
    ];
    const reclaimer = new SpaceReclaimer(stub({ view: () => ({ nodes }), historyGivesWay: true }));
    expect(reclaimer.sparesHistory).toBe(awaited);
  },
);
