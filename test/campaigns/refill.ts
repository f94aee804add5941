/**
 * `npm run campaign refill -- [--on ext4|xfs|btrfs|quota|mergerfs] [--mib 256,1024] [--rounds 5] [--exhaust]`: fills
 * volumes, deletes half, purges and fills them again, with kills in between. It fails if an acknowledged object is lost, or if
 * less than 80 % of the deleted bytes become usable again. With `--exhaust`, there is a last round in which another program
 * takes the last byte, and the server is killed. It must start, serve all objects and make room. Needs Linux and root.
 */
import { parseArgs } from "node:util";
import { MIB } from "../../src/core/limits.ts";
import { exitOnInterrupt } from "../support/machines/fleet.ts";
import { whyNoLoopDisk } from "../support/storage/loop-disk.ts";
import { onSmallVolume, type SmallVolume, USABLE_MIN_SHARE } from "../support/storage/small-volume.ts";
import { VOLUME_KINDS } from "../support/storage/volume-kinds.ts";

/** Each round kills the server this much later, to interrupt both garbage collection and compaction. */
const KILL_STEP_MS = 700;

const { values } = parseArgs({
  options: {
    on: { type: "string", default: "ext4" },
    exhaust: { type: "boolean", default: false },
    mib: { type: "string", default: "256,1024" },
    rounds: { type: "string", default: "5" },
  },
});
const kind = VOLUME_KINDS.find((each) => each === values.on);
if (!kind) throw new Error(`--on must be one of ${VOLUME_KINDS.join(", ")}`);

const reason = whyNoLoopDisk();
if (reason) throw new Error(reason);
exitOnInterrupt();

const inMib = (bytes: number) => `${Math.round(bytes / MIB)} MiB`;

async function refill(volume: SmallVolume, mib: number): Promise<void> {
  console.log(`${kind}: a volume of ${mib} MiB takes ${inMib(await volume.fill())}`);
  for (let round = 0; round < Number(values.rounds); round++) {
    const { deletedBytes, refilledBytes } = await volume.refill(round * KILL_STEP_MS);
    const share = refilledBytes / deletedBytes;
    const isEnough = share >= USABLE_MIN_SHARE;
    const figures = `deleted ${inMib(deletedBytes)}, refilled ${inMib(refilledBytes)} (${Math.round(100 * share)} %)`;
    console.log(`  round ${round + 1}: ${isEnough ? "ok" : "FAILED"}, ${figures}`);
    if (!isEnough) process.exitCode = 1;
  }
  if (!values.exhaust) return;
  await volume.untilBallast();
  await volume.exhaust();
  await volume.restart();
  await volume.readAll();
  const { refilledBytes } = await volume.refill(KILL_STEP_MS);
  console.log(`  filled by another program: ${refilledBytes > 0 ? "ok" : "FAILED"}, refilled ${inMib(refilledBytes)}`);
  if (refilledBytes === 0) process.exitCode = 1;
}

for (const mib of values.mib.split(",").map(Number)) {
  await onSmallVolume(mib * MIB, (volume) => refill(volume, mib), kind);
}
