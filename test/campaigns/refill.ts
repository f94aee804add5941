/**
 * `npm run campaign refill -- [--mib 256,1024] [--rounds 5]`: fills ext4 volumes, deletes half, purges and fills them
 * again, with kills in between. It fails if an acknowledged object is lost, or if less than 80 % of the deleted bytes
 * become usable again. Needs Linux and root.
 */
import { parseArgs } from "node:util";
import { MIB } from "../../src/core/limits.ts";
import { exitOnInterrupt } from "../support/machines/fleet.ts";
import { whyNoLoopDisk } from "../support/storage/loop-disk.ts";
import { onSmallVolume, USABLE_MIN_SHARE } from "../support/storage/small-volume.ts";

/** Each round kills the server this much later, to interrupt both garbage collection and compaction. */
const KILL_STEP_MS = 700;

const { values } = parseArgs({
  options: { mib: { type: "string", default: "256,1024" }, rounds: { type: "string", default: "5" } },
});

const reason = whyNoLoopDisk();
if (reason) throw new Error(reason);
exitOnInterrupt();

const inMib = (bytes: number) => `${Math.round(bytes / MIB)} MiB`;

for (const mib of values.mib.split(",").map(Number)) {
  await onSmallVolume(mib * MIB, async (volume) => {
    console.log(`a volume of ${mib} MiB takes ${inMib(await volume.fill())}`);
    for (let round = 0; round < Number(values.rounds); round++) {
      const { deletedBytes, refilledBytes } = await volume.refill(round * KILL_STEP_MS);
      const share = refilledBytes / deletedBytes;
      const isEnough = share >= USABLE_MIN_SHARE;
      const figures = `deleted ${inMib(deletedBytes)}, refilled ${inMib(refilledBytes)} (${Math.round(100 * share)} %)`;
      console.log(`  round ${round + 1}: ${isEnough ? "ok" : "FAILED"}, ${figures}`);
      if (!isEnough) process.exitCode = 1;
    }
  });
}
