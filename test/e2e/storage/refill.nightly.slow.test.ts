import { MIB } from "../../../src/core/limits.ts";
import { whyNoLoopDisk } from "../../support/storage/loop-disk.ts";
import { onSmallVolume, USABLE_MIN_SHARE } from "../../support/storage/small-volume.ts";

const reason = whyNoLoopDisk();
if (reason) console.log(`refill: skipped, ${reason}`);

(reason ? test.skip : test)(
  "deleting and purging makes a full volume usable again, also after another program has taken its last byte",
  () =>
    onSmallVolume(128 * MIB, async (volume) => {
      await volume.fill();
      const first = await volume.refill(0);
      expect(first.refilledBytes).toBeGreaterThan(USABLE_MIN_SHARE * first.deletedBytes);

      await volume.exhaust();
      await volume.restart();
      await volume.exhaust();
      const second = await volume.refill(0);
      const keepFreeBytes = 16 * MIB; // the other program has taken at most this
      expect(second.refilledBytes).toBeGreaterThan(USABLE_MIN_SHARE * (second.deletedBytes - keepFreeBytes));
    }),
  240_000,
);
