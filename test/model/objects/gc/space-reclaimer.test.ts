import { MIB } from "../../../../src/core/limits.ts";
import { reserveFor } from "../../../../src/core/space-policy.ts";
import { SpaceReclaimer } from "../../../../src/model/objects/gc/space-reclaimer.ts";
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
