import type { Clock } from "../../core/async/clock.ts";
import type { RateLimit } from "../../core/async/rate-limit.ts";
import type { CaskError } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import type { Random } from "../../core/random.ts";
import type { Backend } from "./backend.ts";
import { DiskBackend } from "./disk/disk-backend.ts";
import type { FileSystem } from "./fs/file-system.ts";
import { MemoryBackend } from "./memory.ts";
import type { S3Location } from "./s3/client.ts";
import type { S3Figures } from "./s3/usage.ts";

/** The rows of `config/settings.ts` that backends read. */
export interface BackendSettings {
  readonly CASK_BACKEND: "disk" | "memory" | "s3";
  readonly CASK_DISK_BACKEND_ROOT: string;
  readonly CASK_SEGMENT_THRESHOLD: number;
  readonly CASK_KEEP_FREE: number;
  readonly CASK_STATE_DIR: string;
  readonly CASK_NEIGHBORS: readonly unknown[];
  readonly CASK_S3_PREFIX: string;
  readonly CASK_S3_FORCE_PATH_STYLE: boolean;
  readonly CASK_S3_BUCKET: string | undefined;
  readonly CASK_S3_REGION: string | undefined;
  readonly CASK_S3_ENDPOINT: string | undefined;
  readonly CASK_S3_ACCESS_KEY: string | undefined;
  readonly CASK_S3_SECRET_KEY: string | undefined;
}

export interface OpenBackendOptions {
  /** Returns the node's UUID. Before it generates one, it awaits `assertNew`. */
  readonly uuid: (assertNew: () => Promise<void>) => Promise<string>;
  readonly clock: Clock;
  readonly random: Random;
  readonly files?: FileSystem;
  readonly compactionRate: RateLimit;
  /** Called with problems that an operator should know about, and that do not stop the node. */
  readonly onNotice: (message: string) => void;
  /** Called if another process has taken over the volume: this one must end. */
  readonly onLost: (error: CaskError) => void;
  /** Called if the record of the volume had vanished, so that replicas may be gone too. */
  readonly onRecordMissing?: () => void;
}

export interface OpenedBackend {
  readonly backend: Backend;
  /** Usage of S3, or null for other backends. */
  readonly s3Figures: () => S3Figures | null;
  readonly segments: Pick<
    DiskBackend,
    "hasLost" | "noteLoss" | "compact" | "beginErasure" | "unerasedCount" | "known" | "hasSuspects" | "inspect"
  > | null;
  /** Erases the versions that a bucket keeps of the chosen blobs. Resolves with the reason if any may remain. */
  readonly eraseVersions?: (isChosen: (key: Key) => boolean) => Promise<string | null>;
  /** Frees some space on a full disk. Returns false if no more than `keptBytes` of ballast are left. */
  readonly releaseBallast?: (keptBytes: number) => Promise<boolean>;
}

export async function openBackend(config: BackendSettings, options: OpenBackendOptions): Promise<OpenedBackend> {
  switch (config.CASK_BACKEND) {
    case "memory":
      return { backend: new MemoryBackend(options.random), s3Figures: () => null, segments: null };
    case "disk": {
      const backend = await DiskBackend.open({
        ...options,
        root: config.CASK_DISK_BACKEND_ROOT,
        segmentBlobMaxBytes: config.CASK_SEGMENT_THRESHOLD,
        keepFreeBytes: config.CASK_KEEP_FREE,
      });
      return {
        backend,
        s3Figures: () => null,
        segments: backend,
        releaseBallast: (keptBytes) => backend.releaseBallast(keptBytes),
      };
    }
    case "s3": {
      const { S3Backend } = await import("./s3/s3.ts"); // on demand, because the S3 library is large
      const uuid = await options.uuid(() => assertNewInBucket(config, options));
      const place = s3PlaceOf(config, uuid);
      const backend = await S3Backend.open({ ...options, stateDir: config.CASK_STATE_DIR, place, uuid });
      return {
        backend,
        s3Figures: () => backend.figures(),
        segments: null,
        eraseVersions: (isChosen) => backend.eraseVersions(isChosen),
      };
    }
  }
}

async function assertNewInBucket(config: BackendSettings, options: OpenBackendOptions): Promise<void> {
  if (config.CASK_S3_PREFIX) return; // the lease of that prefix names its owner
  const { assertNoFormerNode } = await import("./s3/former-nodes.ts");
  await assertNoFormerNode({
    ...options,
    place: s3PlaceOf(config, ""),
    stateDir: config.CASK_STATE_DIR,
    hasNeighbors: config.CASK_NEIGHBORS.length > 0,
  });
}

function s3PlaceOf(config: BackendSettings, uuid: string): S3Location {
  const { CASK_S3_ACCESS_KEY: accessKeyId, CASK_S3_SECRET_KEY: secretAccessKey } = config;
  return {
    bucket: config.CASK_S3_BUCKET ?? "", // required with this backend
    prefix: config.CASK_S3_PREFIX || uuid,
    region: config.CASK_S3_REGION,
    endpoint: config.CASK_S3_ENDPOINT,
    forcePathStyle: config.CASK_S3_FORCE_PATH_STYLE,
    credentials: accessKeyId && secretAccessKey ? { accessKeyId, secretAccessKey } : undefined,
  };
}
