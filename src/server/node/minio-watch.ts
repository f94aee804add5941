import path from "node:path";
import { minioRanNotice } from "../../api/status/health/node-notices.ts";
import { activityOf, NO_ACTIVITY, type TakeoverState } from "../../config/minio/takeover-state.ts";
import { Worker } from "../../core/async/worker.ts";
import type { Random } from "../../core/random.ts";
import type { Services } from "../../core/services.ts";

const CHECK_EVERY_MS = 3_000;

export interface FinishedTakeover {
  readonly stateFolder: string;
  readonly state: TakeoverState;
}

export function volumeOf({ stateFolder, state }: FinishedTakeover): string {
  return path.resolve(stateFolder, state.volume ?? "..");
}

/**
 * Notices a MinIO that runs on a volume after its takeover. Its clients get acknowledgments for writes that cask lacks.
 */
export class MinioWatch {
  /** The volume, if MinIO has written to it. */
  touchedVolume: string | null = null;
  readonly worker: Worker;

  constructor(takeover: FinishedTakeover, { clock, log, random }: Services & { readonly random: Random }) {
    const volume = volumeOf(takeover);
    const step = async () => {
      const activity = await activityOf(volume);
      const isTouched = activity !== takeover.state.activity && activity !== NO_ACTIVITY;
      if (isTouched && this.touchedVolume === null) log.error({}, minioRanNotice(volume).text);
      this.touchedVolume = isTouched ? volume : null;
      return "idle" as const;
    };
    this.worker = new Worker({ name: "minio", intervalMs: CHECK_EVERY_MS, step, clock, log, random });
  }
}
