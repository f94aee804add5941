import { existsSync } from "node:fs";
import { appendFile, mkdir } from "node:fs/promises";
import path from "node:path";
import { isDeepStrictEqual } from "node:util";
import { useUpMarker } from "../../../config/expected-mounts.ts";
import { OWN_FOLDER, PRIVATE_FOLDER } from "../../../config/minio/folder.ts";
import { cannotStartYet } from "../../../config/transient-refusal.ts";
import { withTimeout } from "../../../core/async/deadlines.ts";
import { KeyedMutex } from "../../../core/async/keyed-mutex.ts";
import { CaskError, hasCode, messageOf } from "../../../core/errors.ts";
import { quoted } from "../../../core/printable.ts";
import type { Services } from "../../../core/services.ts";
import { lockAdviceFor } from "../../../core/system/network-share.ts";
import { hasMoved } from "../../../dht/cluster/former-addresses.ts";
import { type KnownCluster, KnownMembers } from "../../../dht/cluster/known-members.ts";
import { knownMember } from "../../../dht/cluster/membership.ts";
import { parseNodeInfo } from "../../../dht/peer/protocol.ts";
import { type HeldLock, lockFolder } from "../../../dht/storage/fs/folder-lock.ts";
import { type Arrangement, arrange, type DriveVerdict, type LayoutInput, ownDrives } from "./arrange.ts";
import { cannotUse, type Drive, type DriveLocation, inspectDrive } from "./drive.ts";
import { type Layout, type LayoutRecord, writeRecord } from "./record.ts";
import { saveLocation } from "./state-location.ts";

/** A drive that takes longer is left out until it answers. */
const DRIVE_WAIT_MS = 10_000;

/** What a machine has decided at its start, besides what its drives know. */
export interface Enrollment extends Pick<LayoutInput, "fresh" | "newName"> {
  /** The cluster as other machines know it now. Undefined if none was asked, or none answers. */
  readonly cluster: KnownCluster | undefined;
  readonly saveSecrets: (folder: string) => Promise<void>;
  /** CASK_UUID on a machine with one drive. */
  readonly fixedName?: string | undefined;
}

/** The drives of a machine. Only this class writes their layout records. */
export class MachineLayout {
  drives: readonly Drive[] = [];
  private readonly locations: readonly DriveLocation[];
  private readonly address: string;
  private readonly services: Services;
  private readonly mutex = new KeyedMutex();
  /** Folders with unfinished I/O. They get no more, or a hanging drive would use up the thread pool. */
  private readonly busy = new Set<string>();
  /** Drives whose nodes were started. */
  private readonly started = new Set<number>();
  private enrollment: Enrollment | undefined;
  private arrangement: Arrangement | undefined;
  private clusterId: string | undefined;

  constructor(locations: readonly DriveLocation[], address: string, services: Services) {
    this.locations = locations;
    this.address = address;
    this.services = services;
  }

  /** See `ownDrives`. */
  get own(): Drive[] {
    return ownDrives(this.drives, this.address);
  }

  async inspect(): Promise<void> {
    this.drives = await Promise.all(this.locations.map((location) => this.inspectOne(location)));
  }

  /**
   * Rejects with ROOT_IN_USE if another server runs on these drives, whose files this one must not touch. A few locked
   * drives do not count: a killed node keeps its lock for as long as its drive hangs.
   */
  async assertUnused(): Promise<void> {
    const used = this.drives.filter(({ state }) => state === "used");
    const errors = await Promise.all(
      used.map((drive) => this.bounded(drive, () => testLock(drive)).catch((error: unknown) => error)),
    );
    const refusals = errors.filter((error) => hasCode(error, "ROOT_IN_USE"));
    if (2 * refusals.length > used.length) throw refusals[0];
  }

  /** Arranges the inspected drives, and records the result on each that can be used. */
  async enroll(enrollment: Enrollment): Promise<readonly DriveVerdict[]> {
    this.enrollment = enrollment;
    const { verdicts, dropped } = await this.exclusively(() => this.apply(() => true));
    this.enrollment = { ...enrollment, cluster: undefined }; // from now on, the drives know better
    for (const { node, path: folder } of dropped.filter((slot) => slot.node !== null)) {
      const advice = `Unless it has moved to another machine, name it again, or run "cask remove ${quoted(String(node))}"`;
      this.services.log.warn({}, `the command line no longer names the drive ${folder || node}. ${advice}`);
    }
    return verdicts;
  }

  /** Returns what `enroll` would record. */
  preview(enrollment: Enrollment): Arrangement {
    this.enrollment = enrollment;
    return this.arrange();
  }

  /** Must be called before each start of a node, because its drive may have changed. Rejects with BAD_ROOT. */
  prepare(index: number): Promise<{ readonly node: string; readonly layout: Layout; readonly mount: Drive["mount"] }> {
    return this.mutex.run("", async () => {
      if (this.started.has(index)) {
        const drive = await this.inspectOne(this.locations[index] as DriveLocation);
        const isSame = isDeepStrictEqual(drive, this.drives[index]);
        if (!isSame || this.arrange().verdicts[index]?.node) await this.update((i) => i === index);
      }
      this.started.add(index);
      const { verdicts, layout } = this.arrangement as Arrangement;
      const { node, problem } = verdicts[index] as DriveVerdict;
      if (node === undefined) throw new CaskError("BAD_ROOT", problem);
      return { node, layout, mount: this.drives[index]?.mount };
    });
  }

  /** Records the id on which the nodes of the cluster agree, which is the lowest. */
  async noteClusterId(id: string): Promise<void> {
    if (id >= (this.clusterId ?? "")) return;
    this.clusterId = id;
    await this.refresh();
  }

  /** Brings the record and the secrets of each drive up to date. */
  refresh(): Promise<void> {
    return this.mutex.run("", () => this.update(() => false));
  }

  /** Two servers that start at once would give the same empty drives different names and secrets. */
  private async exclusively<T>(work: () => Promise<T>): Promise<T> {
    const { verdicts } = this.arrange();
    const locks: HeldLock[] = [];
    try {
      for (const drive of this.drives.filter(({ record }, i) => !record && verdicts[i]?.node)) {
        const isTaken = await this.bounded(drive, async () => {
          await mkdir(drive.stateFolder, PRIVATE_FOLDER);
          locks.push(lockFolder(path.join(drive.stateFolder, "layout.lock"), drive.folder));
          return (await inspectDrive(drive)).record !== undefined;
        }).catch((error: unknown) => hasCode(error, "ROOT_IN_USE")); // the first write reports other errors
        if (isTaken)
          throw cannotStartYet(
            `another server is starting on ${drive.folder}. Run only one${lockAdviceFor(drive.stateFolder)}`,
          );
      }
      return await work();
    } finally {
      for (const lock of locks) lock.release();
    }
  }

  private async update(mayFormat: (index: number) => boolean): Promise<void> {
    const before = this.drives;
    await this.inspect();
    // Without any record, empty folders would look like those of a new machine.
    if (this.own.some(({ record }) => record)) await this.apply(mayFormat);
    else {
      const verdicts = this.drives.map(({ folder, node, problem }) =>
        node ? { node } : { problem: problem ?? `the drive ${folder} is missing, like all others. Mount them` },
      );
      this.drives = before;
      this.arrangement = { ...(this.arrangement as Arrangement), verdicts };
    }
  }

  private arrange(): Arrangement {
    const { fresh, newName, fixedName } = this.enrollment as Enrollment;
    const drives = fixedName ? this.drives.map((drive) => ({ ...drive, node: fixedName })) : this.drives;
    const arrangement = arrange({
      drives,
      address: this.address,
      members: this.knownCluster().members,
      fresh,
      newName,
    });
    if (!fixedName || !arrangement.verdicts[0]?.node) return arrangement;
    const slots = arrangement.layout.drives.map((slot) => ({ ...slot, node: fixedName }));
    return { layout: { ...arrangement.layout, drives: slots }, verdicts: [{ node: fixedName }], dropped: [] };
  }

  /** `mayFormat`: whether no node runs on the drive, so that it may become a new one. */
  private async apply(mayFormat: (index: number) => boolean): Promise<Arrangement> {
    const arranged = this.arrange();
    this.clusterId ??= arranged.layout.cluster;
    const layout = { ...arranged.layout, cluster: this.clusterId };
    const isFormatted = (drive: Drive, i: number) =>
      drive.state === "empty" && arranged.verdicts[i]?.node && mayFormat(i);
    const hasChanged = this.drives.some(isFormatted) || !isDeepStrictEqual(layout, this.own[0]?.record?.layout);
    const revision = Math.max(0, ...this.own.map(({ record }) => record?.revision ?? 0)) + Number(hasChanged);
    const known = this.knownCluster();
    const verdicts = this.drives.map(async (drive, i): Promise<DriveVerdict> => {
      const verdict = arranged.verdicts[i] as DriveVerdict;
      if (!verdict.node || (drive.state === "empty" && !mayFormat(i))) return verdict;
      const record = { node: verdict.node, revision, layout };
      try {
        await this.bounded(drive, () => this.write(drive, record, known));
      } catch (error) {
        if (drive.state === "empty") return { problem: cannotUse(drive.folder, error) };
        // A full drive must still serve what it has.
        this.services.log.warn(
          { err: error },
          `could not update the layout record and the secrets of ${drive.folder}: ${messageOf(error)}`,
        );
      }
      return verdict;
    });
    this.arrangement = { ...arranged, layout, verdicts: await Promise.all(verdicts) };
    return this.arrangement;
  }

  private async write(drive: Drive, record: LayoutRecord, known: KnownCluster): Promise<void> {
    const { folder, stateFolder } = drive;
    const { log } = this.services;
    if (drive.isRecordDamaged) log.warn({}, `the layout record of ${folder} is damaged, and is rewritten`);
    for (const problem of Object.values(drive.secrets?.unreadable ?? {})) log.warn({}, problem);
    if (drive.node && drive.node !== record.node)
      log.warn({}, `the node ${drive.node} of ${folder} is now ${record.node}`);
    if (drive.state === "empty") {
      const isReplacement = known.members.some(({ uuid, store }) => uuid === record.node && store !== "");
      if (isReplacement) log.warn({}, `the drive ${folder} is empty, and is rebuilt as the node ${record.node}`);
      // Up to version 0.5, the secret was the only trace of a server whose data was elsewhere.
      if (drive.secrets?.generated !== undefined && this.address === "") {
        const advice = "If it ran with CASK_DISK_BACKEND_ROOT before, stop it and set that again";
        log.warn({}, `${folder} has a cluster secret but no data, and starts empty. ${advice}`);
      }
      await mkdir(stateFolder, PRIVATE_FOLDER);
      // Save the members before the layout record. A node that knows them can never found another cluster with other
      // empty nodes.
      if (known.members.length > 0) await new KnownMembers(stateFolder).save(known);
    }
    // Save the node's former address first, because the new layout record overwrites it.
    const ownUrl = this.lastUrlOf(drive);
    if (drive.known && ownUrl !== drive.known.ownUrl)
      await new KnownMembers(stateFolder).save({ ...drive.known, ownUrl });
    await (this.enrollment as Enrollment).saveSecrets(folder);
    if (!isDeepStrictEqual(record, drive.record)) await writeRecord(stateFolder, record);
    if (path.resolve(stateFolder) !== path.join(folder, OWN_FOLDER) && existsSync(folder)) {
      // The folder may be a MinIO volume that is mounted read-only.
      await saveLocation(folder, stateFolder).catch((error: unknown) => {
        log.warn({}, `could not record in ${folder} that its data is in ${stateFolder}: ${messageOf(error)}`);
      });
    }
    await useUpMarker(folder);
  }

  /**
   * Up to version 0.5, nodes did not save their address with their members. Only the record shows that they have moved.
   */
  private lastUrlOf({ known, record }: Drive): string | undefined {
    if (!known?.members.length || known.ownUrl !== undefined) return known?.ownUrl;
    const isAtSameAddress = this.address !== "" && record?.layout.address === this.address;
    return isAtSameAddress ? undefined : record?.layout.address;
  }

  /** All nodes of the cluster, with those of this machine that have run before. */
  private knownCluster(): KnownCluster {
    const source = this.own.find(({ known }) => known?.members.length);
    const ofDrives = source?.known;
    // A new drive must distrust the addresses that it gets from a drive which has moved.
    const ownUrl = source && hasMoved(this.lastUrlOf(source), source.url) ? "" : undefined;
    const { members = [], ...rest } = { ...ofDrives, ...this.enrollment?.cluster };
    const forgotten = ofDrives?.forgotten ?? [];
    const siblings = this.own.flatMap(({ node, url, store, known }) => {
      if (!node || !store || forgotten.includes(node) || members.some(({ uuid }) => uuid === node)) return [];
      // No drive lists its own node, but another one may know that a different machine uses this name.
      const listed = this.own.flatMap((drive) => drive.known?.members ?? []).find(({ uuid }) => uuid === node);
      if (listed?.store) return listed;
      const nodeInfo = parseNodeInfo({ uuid: node, base_url: url, store, replication: known?.leastReplicas ?? 1 });
      return knownMember({ nodeInfo, knownStore: store });
    });
    return { ...rest, members: [...members, ...siblings], forgotten, leastReplicas: null, ownUrl };
  }

  private inspectOne(location: DriveLocation): Promise<Drive> {
    return this.bounded(location, () => inspectDrive(location)).catch((error: unknown) => {
      return { ...location, state: "unreadable", problem: messageOf(error) };
    });
  }

  private async bounded<T>({ folder }: DriveLocation, work: () => Promise<T>): Promise<T> {
    const timeoutError = () =>
      new CaskError("STORAGE_FAILED", `the drive ${folder} does not respond. Check or replace it`);
    if (this.busy.has(folder)) throw timeoutError();
    this.busy.add(folder);
    return withTimeout(
      this.services.clock,
      DRIVE_WAIT_MS,
      work().finally(() => this.busy.delete(folder)),
      timeoutError,
    );
  }
}

/** Rejects with ROOT_IN_USE while a node runs on the drive. */
async function testLock({ stateFolder }: Drive): Promise<void> {
  const file = path.join(stateFolder, "lock");
  // Locking is synchronous, so a frozen drive must block this call rather than the whole process.
  await appendFile(file, "");
  lockFolder(file, stateFolder).release();
}
