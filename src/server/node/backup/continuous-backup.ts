import type { EncryptedBackup } from "../../../api/schemas/backup.ts";
import type { ContinuousBackupStatus } from "../../../api/schemas/continuous-backup.ts";
import type { MainPortContexts } from "../../../api/serving/context.ts";
import { Worker } from "../../../core/async/worker.ts";
import { CaskError } from "../../../core/errors.ts";
import type { ClusterView } from "../../../dht/cluster/cluster-view.ts";
import type { MetadataStore } from "../../../model/metadata/store/metadata-store.ts";
import type { NodeParts } from "../parts.ts";
import { hasSeenKey, overdueAfterMs, PROGRESS, type Progress, statusOf } from "./progress.ts";
import { RunnerProcess } from "./runner-process.ts";
import { isOnSameDevice } from "./same-device.ts";
import { BackupScheduler } from "./scheduler.ts";

/** A round begins at most this late. */
const STEP_MAX_MS = 1_000;

const OTHER_SECRET =
  "nothing is saved, because the cluster secret or the root password has changed, so this may be a clone of " +
  'production\'s drives. If it is production, run "cask backup TARGET" once';

export interface ContinuousBackup {
  status(): ContinuousBackupStatus | null;
  encryptedBackup(): EncryptedBackup | undefined;
  /** Without CASK_BACKUP, there are none. */
  readonly workers: readonly Worker[];
  stop(): Promise<void>;
}

/** Builds the parts for CASK_BACKUP. `contexts` is called only after the start. */
export function buildContinuousBackup(parts: NodeParts, contexts: () => MainPortContexts): ContinuousBackup {
  const { config, metastore, objectLayer, members, clock, random, log } = parts;
  const setting = config.CASK_BACKUP;
  if (!setting) return backupOfPeers(parts);

  let sharesDevice = false;
  void checkDevice(parts, setting.target).then((isSame) => {
    sharesDevice = isSame;
  });
  const handlerFor = async (token: string) => {
    const { backupSourceHandler } = await import("../../../api/main/backup-source.ts");
    return backupSourceHandler(contexts(), token);
  };
  const hasPassword = config.CASK_BACKUP_PASSWORD !== undefined;
  const scheduler = new BackupScheduler({
    setting,
    hasPassword,
    url: config.CASK_BASE_URL,
    runner: new RunnerProcess({
      setting,
      password: config.CASK_BACKUP_PASSWORD,
      authoritiesPath: config.CASK_SSL_CA,
      handlerFor,
      clock,
      random,
      log,
    }),
    beforeRound: () => checkSecret(parts),
    metastore,
    replicator: objectLayer.replicator,
    view: () => members.cluster.view(),
    clock,
    log,
  });
  const worker = new Worker({
    name: "backup",
    intervalMs: Math.min(setting.everyMs / 4, STEP_MAX_MS),
    async step() {
      if (parts.backupHold.secret.needsUpdate()) await recordSecret(parts);
      await scheduler.step();
      return "idle";
    },
    clock,
    random,
    log,
  });
  return {
    status: () => ({
      ...scheduler.status(),
      ...(parts.backupHold.isHeld() && { held: true }),
      ...(sharesDevice && { same_device: true }),
    }),
    encryptedBackup() {
      const { target, runner, encrypted } = scheduler.status();
      const isEncryptedByPeer = encrypted && runner !== config.CASK_BASE_URL;
      return hasPassword || isEncryptedByPeer ? { target, hasSeenKey: scheduler.hasSeenKey() } : undefined;
    },
    workers: [worker],
    async stop() {
      await worker.stop();
      await scheduler.stop();
    },
  };
}

function backupOfPeers({ metastore, members }: NodeParts): ContinuousBackup {
  const status = () => {
    const progress = progressOfPeers(metastore, members.cluster.view());
    return progress && statusOf(progress, metastore.clock.wallMs());
  };
  const encryptedBackup = () => {
    const progress = progressOfPeers(metastore, members.cluster.view());
    return progress?.isEncrypted ? { target: progress.target, hasSeenKey: hasSeenKey(progress) } : undefined;
  };
  return { status, encryptedBackup, workers: [], stop: async () => undefined };
}

/** Rejects if this cluster may be a clone of the one that owns the backup. */
async function checkSecret(parts: NodeParts): Promise<void> {
  const { secret } = parts.backupHold;
  if (secret.differs()) throw new CaskError("PRECONDITION_FAILED", OTHER_SECRET);
  if (secret.isMissing()) await recordSecret(parts);
}

/** Never rejects, because a backup matters most while a disk is full. The callers try again. */
async function recordSecret({ objectLayer, backupHold, log }: NodeParts): Promise<void> {
  await objectLayer.objects
    .noteBackup(() => backupHold.secret.record())
    .catch((error: unknown) => log.debug({ err: error }, "could not record the secret of the backup"));
}

/** Returns whether the target is on the device of this node's data, and warns if so. */
async function checkDevice({ config, log }: NodeParts, target: string): Promise<boolean> {
  const { CASK_BACKEND: backend, CASK_DISK_BACKEND_ROOT: dataFolder } = config;
  if (backend !== "disk" || target.startsWith("s3://")) return false;
  if (!(await isOnSameDevice(dataFolder, target).catch(() => false))) return false;
  log.warn(
    {},
    `CASK_BACKUP: ${target} is on the same device as the data in ${dataFolder}, so one failure would destroy both. Mount another disk there, or back up to a bucket`,
  );
  return true;
}

/**
 * A node without the setting shows another node's backup. If that node runs but has stopped renewing it, it was
 * switched off.
 */
function progressOfPeers({ records, clock }: MetadataStore, view: ClusterView): Progress | null {
  const nowMs = clock.wallMs();
  const isActive = (progress: Progress) => {
    const runner = progress.runner && view.node(progress.runner.uuid);
    if (!runner || runner.uuid === view.self) return false;
    return !runner.live || Math.abs(nowMs - progress.renewedMs) < overdueAfterMs(progress);
  };
  const all = records.list(PROGRESS).flatMap(([, record]) => (record.state === "present" ? record.value.progress : []));
  const [latest] = all.sort((a, b) => b.renewedMs - a.renewedMs);
  return latest && isActive(latest) ? latest : null;
}
