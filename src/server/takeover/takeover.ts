/** The steps of a takeover. `README.md` has the states. */

import { appendFileSync, existsSync, rmSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import path from "node:path";
import { isDeepStrictEqual } from "node:util";
import type { Config } from "../../config/config.ts";
import { PRIVATE_FOLDER } from "../../config/minio/folder.ts";
import {
  activityOf,
  MINIO_FOLDER,
  readTakeover,
  type TakeoverState,
  writeTakeover,
} from "../../config/minio/takeover-state.ts";
import { cannotStartYet } from "../../config/transient-refusal.ts";
import { formatBytes, formatCount, formatNumber } from "../../core/format.ts";
import type { Services } from "../../core/services.ts";
import { type HeldLock, lockFolder } from "../../dht/storage/fs/folder-lock.ts";
import type { OfflineNode } from "../node/offline-node.ts";
import { Copy } from "./copy.ts";
import { assertUsable, bothHaveData, discardCopy } from "./data-folder.ts";
import { Problems, refusal } from "./problems.ts";
import { QUIET_MS, untilQuiet } from "./quiet-volume.ts";
import { assertSingleDrive, checkSpace, readSetup, type Survey, summaryOf, survey } from "./survey.ts";
import { Volume } from "./volume.ts";

const LEFT_OUT_FILE = "takeover-left-out.txt";

const RECREATE_ADVICE =
  "In Kubernetes, the Deployment needs `strategy: Recreate`, because a rolling update keeps MinIO running";

export interface TakeoverOptions extends Services {
  readonly folder: string;
  readonly stateFolder: string;
  readonly config: Config;
  /** Whether the server has no other drive and no other machine. */
  readonly isAlone: boolean;
  readonly signal: AbortSignal;
}

interface Plan {
  readonly volume: Volume;
  readonly found: Survey;
  readonly state: TakeoverState;
}

/** Opens the volume, and returns how far it is taken over. Writes nothing. Rejects with BAD_CONFIG if it can't be. */
export async function inspectVolume({
  folder,
  stateFolder,
  config,
  isAlone,
  signal,
}: Omit<TakeoverOptions, keyof Services>) {
  const former = await readTakeover(stateFolder);
  if (!existsSync(path.join(folder, MINIO_FOLDER)))
    throw cannotStartYet(
      `${stateFolder} has an unfinished copy of a MinIO volume, but ${folder} has no ${MINIO_FOLDER}. Put MinIO's files back`,
    );
  const volume = await Volume.open(folder, config.CASK_ENCRYPTION_KEYS, signal);
  if (former?.state !== "done") {
    assertSingleDrive(volume);
    if (!isAlone) throw refusal(folder, "Start cask on this folder alone, and add drives and machines afterwards");
    await assertUsable(folder, config, former);
  }
  const now = {
    activity: await activityOf(folder),
    digest: await volume.digest(),
    volume: path.relative(stateFolder, folder),
  };
  if (former?.state === "done" && former.digest !== now.digest) throw bothHaveData(folder, stateFolder);
  return { volume, former, now };
}

export class Takeover {
  /** For the log, and for clients that are turned away. */
  progress = () => "reading MinIO's metadata";
  private readonly options: TakeoverOptions;
  private plan: Plan | undefined;
  private lock: HeldLock | undefined;

  constructor(options: TakeoverOptions) {
    this.options = options;
  }

  /** In a pod, this must precede `begin`. */
  async waitForMinioToStop(): Promise<void> {
    const { folder, clock, signal } = this.options;
    const { progress } = this;
    this.progress = () =>
      `waiting until MinIO has not written to ${folder} for ${QUIET_MS / 1_000} seconds. ${RECREATE_ADVICE}`;
    await untilQuiet(folder, clock, signal);
    this.progress = progress;
  }

  /** Returns whether `copy` must follow. Refuses with BAD_CONFIG before it writes anything. */
  async begin(): Promise<boolean> {
    const { folder, stateFolder, config, log } = this.options;
    const { volume, former, now } = await inspectVolume(this.options);
    if (former?.state === "done") {
      // A full disk must still serve. The next start then compares again.
      await writeTakeover(stateFolder, { ...former, ...now }).catch(() => undefined);
      return false;
    }
    const problems = new Problems();
    const found = await survey(volume, config, problems, (count) => {
      this.progress = () => `checked ${formatCount(count, "object")}`;
    });
    if (!former) checkSpace(found, config, problems);
    if (now.activity !== (await activityOf(folder))) throw stillRunning(folder);
    problems.assertAcceptable(folder, config.CASK_TAKEOVER_PARTIAL);

    await mkdir(stateFolder, PRIVATE_FOLDER);
    this.lock = lockFolder(path.join(stateFolder, "takeover.lock"), stateFolder);
    if (!isDeepStrictEqual(former, await readTakeover(stateFolder)))
      throw cannotStartYet(`another server has started on ${folder}. Run only one`);
    const state = { state: "running", ...now } as const;
    if (former && former.digest !== now.digest) {
      log.warn({}, "MinIO's data has changed since the interrupted copy, which begins again");
      await writeTakeover(stateFolder, { ...state, digest: "" }); // half a discard must not be resumed
      await discardCopy(config);
    }
    await writeTakeover(stateFolder, state);
    log.info({}, `taking over the MinIO volume ${folder}: copying ${summaryOf(found)}`);
    this.plan = { volume, found, state };
    return true;
  }

  /** Resolves when clients may come in. Rejects with BAD_CONFIG for damaged data, or if MinIO is running. */
  async copy(node: OfflineNode): Promise<void> {
    const { folder, stateFolder, config, log } = this.options;
    const { volume, found, state } = this.plan as Plan;
    this.assertRoom(found, node);
    const list = path.join(stateFolder, LEFT_OUT_FILE);
    rmSync(list, { force: true });
    const problems = new Problems((line) => config.CASK_TAKEOVER_PARTIAL && appendFileSync(list, `${line}\n`));
    const { buckets, iam, notes } = await readSetup(volume, config, problems);
    const copy = new Copy(volume, node);
    this.progress = () =>
      `copied ${formatNumber(copy.objectCount)} of ${formatCount(found.objectCount, "object")}, ${formatBytes(copy.sizeBytes)} of ${formatBytes(found.sizeBytes)}`;
    await copy.objects(buckets, problems);
    if (problems.advice(config.CASK_TAKEOVER_PARTIAL).length === 0) {
      await copy.settings(buckets);
      await copy.iam(iam);
    }
    this.progress = () => "checking that MinIO's data is unchanged";
    if (state.digest !== (await volume.digest()) || state.activity !== (await activityOf(folder)))
      throw stillRunning(folder);
    problems.assertAcceptable(folder, config.CASK_TAKEOVER_PARTIAL);
    await writeTakeover(stateFolder, { ...state, state: "done" });

    for (const note of notes) log.warn({}, note);
    if (problems.count > 0)
      log.warn(
        {},
        `CASK_TAKEOVER_PARTIAL: left out ${formatCount(problems.count, "item")}, which only MinIO's files have. ${list} lists them`,
      );
    const advice = problems.count > 0 ? "Save what was left out before you" : "Once you don't want to go back,";
    const folders = [MINIO_FOLDER];
    for (const { name } of buckets) if (!(await volume.hasOnlyOtherFiles(name))) folders.push(name);
    log.info(
      {},
      `the takeover is done. MinIO's files are unchanged, and keep what you delete in cask. ${advice} delete these folders in ${folder}: ${folders.join(", ")}`,
    );
  }

  close(): void {
    this.lock?.release();
  }

  /** Only the node knows how much an interrupted run has copied. */
  private assertRoom({ sizeBytes, versionCount }: Survey, { objects }: OfflineNode): void {
    const rest = { sizeBytes, versionCount };
    const problems = new Problems();
    for (const { bytes, files, old } of objects.buckets.totals()) {
      rest.sizeBytes -= bytes + (old?.bytes ?? 0);
      rest.versionCount -= files + (old?.files ?? 0);
    }
    checkSpace(rest, this.options.config, problems);
    problems.assertAcceptable(this.options.folder, false);
  }
}

/** This refusal is final: a retry could finish in a quiet moment, and would then miss what MinIO writes afterwards. */
function stillRunning(folder: string): Error {
  return refusal(
    folder,
    `The volume has changed meanwhile, so MinIO is still running. Stop it, and start cask again. ${RECREATE_ADVICE}`,
  );
}
