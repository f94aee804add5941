import type { Key } from "../../../../src/core/key.ts";
import { KIB } from "../../../../src/core/limits.ts";
import type { NodeRun } from "../node-run.ts";
import { isGood } from "../oracle.ts";
import type { Host } from "../sim-cluster.ts";
import { copyOn, pathOf, takesSpaceOn } from "../sim-copies.ts";
import type { Clients } from "./clients.ts";
import type { Ledger, Version } from "./ledger.ts";
import {
  freeBytesOf,
  KEEP_FREE_BYTES,
  KEEP_MS,
  RECONCILE_EVERY_MS,
  REPLICATION,
  type Site,
  usableBytesOf,
  Violation,
} from "./site.ts";

/** What the judge waits for must happen within this time. */
const PATIENCE_MS = 300_000;

/** Each node compares its blobs at least once in this time. */
const QUIET_MS = 1.2 * RECONCILE_EVERY_MS;

/** Record headers, deletion records and state files may cross the limit for uploads by this much. */
const BOOKKEEPING_BYTES = 8 * KIB;

/** The other nodes must notice within this time that a node has started. */
const NOTICE_START_MS = 3_000;

/** The events of `NodeRun` that a quiet cluster does not have. */
const WORK = ["repair whole", "repair repaired", "repair failed", "repair gone", "trimmed", "compacted", "start"];

/** Watches the disks, and throws a `Violation`. The README lists the rules. */
export class Judge {
  private readonly site: Site;
  private readonly ledger: Ledger;
  /**
   * The drives that have had room for uploads since a client, another program or a rescue last wrote to them, with the
   * size of their metadata then. A node must store the rows that it has missed, however full it is.
   */
  private readonly hadRoom = new Map<Host, number>();
  private readonly startedMs = new Map<Host, number>();
  private wereFull = new Set<Host>();

  constructor(site: Site, ledger: Ledger) {
    this.site = site;
    this.ledger = ledger;
  }

  /** Must be called for each process that starts. */
  watch({ uuid, localPeer }: NodeRun): void {
    const { site } = this;
    const host = site.members.find((each) => each.uuid === uuid) as Host;
    this.startedMs.set(host, site.cluster.time.nowMs);
    const put = localPeer.put.bind(localPeer);
    localPeer.put = async (key, source, signal, purpose = "upload") => {
      if (purpose === "upload") return put(key, source, signal, purpose);
      const counts = (holder: Host) => isRunning(holder) && !(purpose === "rescue" && this.isUnnoticed(holder));
      const isOnOneUnit = site.countUnits(this.holdersOf(key).filter(counts)) <= 1;
      const receipt = await put(key, source, signal, purpose);
      if (isOnOneUnit) this.hadRoom.delete(host);
      site.note(`replica for ${purpose}`);
      site.cluster.say(`${uuid} took ${key.slice(5, 13)} for ${purpose}, ${freeBytesOf(host)} bytes are free`);
      return receipt;
    };
    const finishTrim = localPeer.finishTrim.bind(localPeer);
    localPeer.finishTrim = async (key, nonce, generation) => {
      const isDeleted = await finishTrim(key, nonce, generation);
      if (isDeleted) this.judgeTrim(host, key);
      return isDeleted;
    };
  }

  /** Whether a node has only just started, and another one still takes it to be down. */
  private isUnnoticed(host: Host): boolean {
    const { cluster } = this.site;
    const hasJustStarted = cluster.time.nowMs < (this.startedMs.get(host) ?? 0) + NOTICE_START_MS;
    return hasJustStarted && cluster.running().some((run) => run.cluster.view().node(host.uuid)?.live === false);
  }

  private judgeTrim(host: Host, key: Key): void {
    const { site } = this;
    const { oracle, settings } = site.cluster;
    if (!this.ledger.retained.some(({ blob }) => blob.key === key)) return;
    const left = this.holdersOf(key);
    const zonesOf = (hosts: Host[]) => new Set(hosts.map(({ uuid }) => site.zoneOf(uuid))).size;
    const hasTooFew = left.length < (settings.maxReplication ?? REPLICATION);
    const hasLostZone = zonesOf(left) < Math.min(REPLICATION, zonesOf([host, ...left]));
    if (hasTooFew || hasLostZone)
      oracle.breach(`${host.uuid} trimmed ${key}, which leaves only ${left.map(({ uuid }) => uuid)}`);
    if (left.length === REPLICATION && settings.maxReplication === undefined) site.note("trimmed to CASK_REPLICATION");
  }

  holdersOf(key: Key): Host[] {
    const blob = { key, path: pathOf(key) };
    return this.site.members.filter(({ disk }) => copyOn(disk, blob) !== null);
  }

  /** Leaves the cluster to its background work until `problem` returns null. */
  async waitUntilSolved(problem: () => string | null): Promise<void> {
    const { cluster } = this.site;
    const deadlineMs = cluster.time.nowMs + PATIENCE_MS;
    this.hadRoom.clear();
    for (;;) {
      this.judgeBackgroundWork();
      const [breach] = cluster.oracle.breaches;
      if (breach) throw new Violation(breach);
      const remaining = problem();
      if (remaining === null) return;
      if (cluster.time.nowMs > deadlineMs) throw new Violation(remaining);
      await cluster.pass(1_000);
    }
  }

  wait(ms: number): Promise<void> {
    const { time } = this.site.cluster;
    const endMs = time.nowMs + ms;
    return this.waitUntilSolved(() => (time.nowMs < endMs ? "the wait is too long" : null));
  }

  /** A drive must be full at two checks in a row, because compaction copies a segment before it frees it. */
  private judgeBackgroundWork(): void {
    const running = this.site.members.filter(isRunning);
    const growthOf = (host: Host) => Math.max(0, host.disk.metadataBytes - (this.hadRoom.get(host) ?? 0));
    const full = running.filter((host) => freeBytesOf(host) + growthOf(host) < KEEP_FREE_BYTES - BOOKKEEPING_BYTES);
    const filled = full.find((host) => this.hadRoom.has(host) && this.wereFull.has(host));
    if (filled) throw new Violation(`background work took the space for uploads on ${filled.uuid}`);
    this.wereFull = new Set(full);
    for (const host of running)
      if (freeBytesOf(host) >= KEEP_FREE_BYTES) this.hadRoom.set(host, host.disk.metadataBytes);
  }

  async requireQuiet(quietMs = QUIET_MS): Promise<void> {
    const { site } = this;
    const { cluster } = site;
    let last = { workCount: -1, atMs: 0, what: "" };
    await this.waitUntilSolved(() => {
      const workCount = WORK.reduce((sum, event) => sum + (cluster.events.get(event) ?? 0), 0);
      const [what] =
        workCount === last.workCount ? cluster.running().flatMap(pendingWorkOf) : ["it moves data or tries to"];
      if (what) last = { workCount, atMs: cluster.time.nowMs, what };
      return cluster.time.nowMs < last.atMs + quietMs ? `the cluster does not come to rest: ${last.what}` : null;
    });
    site.say("quiet");
    if (cluster.running().some(({ antiEntropy }) => antiEntropy.status().reconcile.postponedBlobs)) {
      site.note("quiet while repair waits for space");
    }
    if (site.members.some((host) => freeBytesOf(host) - KEEP_FREE_BYTES < usableBytesOf(host) / 10)) {
      site.note("drive over 90 % full");
    }
  }

  requireNothingLost(): void {
    const { site, ledger } = this;
    for (const { name, blob } of ledger.retained) {
      if (!site.members.some(({ disk }) => isGood(disk, blob))) throw new Violation(`${blob.key} of ${name} is lost`);
    }
    const removed = ledger.history.filter(({ blob }) => this.holdersOf(blob.key).length === 0);
    for (const { endedMs } of removed)
      site.note(endedMs + KEEP_MS > site.nowMs ? "history gave way" : "history expired");
    ledger.history = ledger.history.filter((version) => !removed.includes(version));
  }

  /** Every blob is on as many machines as have room, and on two even if that takes the last space for uploads. */
  requireSpread(): Promise<void> {
    const { site, ledger } = this;
    return this.waitUntilSolved(() => {
      const running = site.members.filter(isRunning);
      const roomy = running.filter(hasRoom);
      const writeable = running.filter((host) => freeBytesOf(host) > KEEP_FREE_BYTES && host.run?.isWriteable);
      for (const { blob } of ledger.current.values()) {
        const holders = this.holdersOf(blob.key).filter(isRunning);
        const possibleCount = Math.max(
          Math.min(REPLICATION, site.countUnits([...holders, ...roomy])),
          Math.min(2, site.countUnits([...holders, ...writeable])),
        );
        if (holders.length === 0 || site.countUnits(holders) >= possibleCount) continue;
        return `${blob.key} is only on ${holders.map(({ uuid }) => uuid)}, although another machine has room`;
      }
      return null;
    });
  }

  /** Metadata leaves some space for deletions, and displaces the replicas that fit elsewhere on their machine. */
  requireRoomBesideMetadata(): Promise<void> {
    const { site, ledger } = this;
    const couldHandOver = (host: Host) => {
      const sibling = site.members.find((other) => other !== host && site.countUnits([host, other]) === 1);
      if (!sibling || !hasRoom(sibling) || (host.settings.maxReplication ?? REPLICATION) > REPLICATION) return false;
      const placements = ledger.retained.map(({ blob }) => this.holdersOf(blob.key));
      return placements.some((holders) => holders.includes(host) && site.countUnits(holders) === REPLICATION);
    };
    return this.waitUntilSolved(() => {
      const exhausted = site.members.find((host) => freeBytesOf(host) < BOOKKEEPING_BYTES);
      if (exhausted) return `metadata has taken the space for deletions on ${exhausted.uuid}`;
      const stuck = site.members.find(
        (host) => host.run?.ready && host.run.metadataRoom.isStuck && couldHandOver(host),
      );
      return stuck ? `${stuck.uuid} has no room for metadata, but keeps replicas that fit on its other drive` : null;
    });
  }

  /** An upload that needs a second machine is refused for lack of space, and not after its replicas were written. */
  async requireEarlyRefusal(clients: Clients): Promise<void> {
    const { site } = this;
    const isOneLeft = () =>
      site.cluster.running().every(({ cluster }) => {
        const notFull = site.members.filter(
          ({ uuid }) => !cluster.view().node(uuid)?.live || cluster.view().node(uuid)?.writeable,
        );
        return site.countUnits(notFull) === 1;
      });
    if (!isOneLeft()) return;
    site.note("upload with one machine left");
    await clients.upload(1);
    if (isOneLeft() && clients.refusal?.code === "TOO_FEW_COPIES") {
      throw new Violation(`all machines but one are full, but an upload was tried: ${clients.refusal.message}`);
    }
  }

  requireErased(purged: readonly Version[]): Promise<void> {
    return this.waitUntilSolved(() => {
      const host = this.site.members.find(({ disk }) => purged.some(({ blob }) => takesSpaceOn(disk, blob.key)));
      return host ? `purged objects still take space on ${host.uuid}` : null;
    });
  }

  /** All members must run. */
  async requireNoExtraReplicasOnFullDrives(): Promise<void> {
    const { site, ledger } = this;
    if (site.cluster.settings.maxReplication !== undefined) return;
    const ring = site.ring();
    const isExtraOn = (host: Host, key: Key) => {
      const owners = ring.order(key).slice(0, REPLICATION);
      const holders = this.holdersOf(key).map(({ uuid }) => uuid);
      return !owners.includes(host.uuid) && [host.uuid, ...owners].every((uuid) => holders.includes(uuid));
    };
    await this.waitUntilSolved(() => {
      const full = site.members.filter((host) => freeBytesOf(host) < KEEP_FREE_BYTES);
      const keeper = full.find((host) => ledger.retained.some(({ blob }) => isExtraOn(host, blob.key)));
      return keeper ? `${keeper.uuid} refuses uploads, but keeps extra replicas` : null;
    });
  }

  /** All members must run. */
  async requireUploadsIfDataFits(clients: Clients): Promise<void> {
    const { site } = this;
    const { fits } = this.ledger;
    site.note(fits ? "retained data fits" : "retained data does not fit");
    if (!fits) return;
    await this.waitUntilSolved(() => {
      const nodes = site.cluster.running().flatMap(({ cluster }) => cluster.view().nodes);
      const readOnly = nodes.find(({ writeable }) => !writeable);
      return readOnly ? `${readOnly.uuid} refuses uploads although the retained data fits` : null;
    });
    if (clients.refusal !== null) site.note("uploads resumed");
    if (!(await clients.upload(1))) throw new Violation(`the retained data fits, but: ${clients.refusal?.message}`);
  }
}

function isRunning({ run }: Host): boolean {
  return run?.ready === true;
}

/** By the manual, rebalancing leaves a tenth of a drive free. Another tenth allows for the largest blob. */
function hasRoom(host: Host): boolean {
  return freeBytesOf(host) > KEEP_FREE_BYTES + host.disk.totalBytes / 5 && host.run?.isWriteable === true;
}

function pendingWorkOf({ uuid, antiEntropy }: NodeRun): string[] {
  const { repair, trim, reconcile } = antiEntropy.status();
  if (repair.waiting + repair.retries > 0) return [`${uuid} retries repairs`];
  if (trim.waiting > 0) return [`${uuid} retries trimming`];
  return reconcile.missingCopies ? [`${uuid} keeps finding missing replicas`] : [];
}
