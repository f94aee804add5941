import { Worker } from "../../core/async/worker.ts";
import { AntiEntropy } from "../repair/anti-entropy.ts";
import { ForegroundLoad } from "../repair/foreground-load.ts";
import { Handover } from "../repair/handover.ts";
import { parseScrubCheckpoint, type ScrubCheckpoint } from "../repair/scrub.ts";
import { StateFile } from "../storage/fs/state-file.ts";
import type { OpenedBackend } from "../storage/open.ts";
import type { Building } from "./dependencies.ts";
import type { Members } from "./members.ts";
import type { Replicas } from "./replicas.ts";

const HANDOVER_LOOK_EVERY_MS = 5_000;

/** The workers that keep this node's replicas complete, correct and in their places. */
export function buildRepair(building: Building, { segments }: OpenedBackend, replicas: Replicas, members: Members) {
  const { cluster, epochs } = members;
  const { config, machine, upper, counters, rates, clock, random, log } = building;
  const services = { clock, random, log };
  const foreground = new ForegroundLoad(clock);
  const scrubFile = new StateFile(config.CASK_STATE_DIR, "scrub.json", machine.fileSystem);
  const antiEntropy = new AntiEntropy({
    ...replicas,
    ...services,
    cluster,
    epochs,
    foreground,
    pendingResignation: upper.pendingResignation,
    fetchBans: upper.fetchBans,
    isInUse: upper.isInUse,
    compact: segments ? (signal) => segments.compact(signal) : undefined,
    segments,
    settings: config,
    scrubPlace: {
      load: async () => parseScrubCheckpoint(await scrubFile.read()),
      save: (place: ScrubCheckpoint) => scrubFile.write(place),
    },
    rates,
    counters,
  });
  const handover = new Handover({
    ...replicas,
    ...services,
    inventory: replicas.backend,
    epochs,
    view: () => cluster.view(),
    rate: rates.newLimit("CASK_REPAIR_RATE"),
    beginErasure: () => segments?.beginErasure(),
    pushMetadata: (uuid) => upper.pushMetadata(uuid),
    graceMs: config.CASK_TRIM_GRACE,
    dryRun: config.CASK_TRIM_DRY_RUN,
    onDeleted: () => counters.deleted(),
  });
  // An operator who pauses trimming expects every replica to stay.
  const trim = antiEntropy.workers.find(({ name }) => name === "trim");
  const step = async (signal: AbortSignal) => (trim?.status().state === "paused" ? "idle" : handover.step(signal));
  const handoverWorker = new Worker({ ...services, name: "handover", intervalMs: HANDOVER_LOOK_EVERY_MS, step });
  return { antiEntropy, foreground, workers: [...antiEntropy.workers, handoverWorker] };
}
