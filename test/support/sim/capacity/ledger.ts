import type { KnownBlob } from "../oracle.ts";
import { copyOn } from "../sim-copies.ts";
import { DAY_MS, KEEP_MS, REPLICATION, type Site, usableBytesOf } from "./site.ts";

/**
 * Data fits if no drive's share exceeds this part of its usable space. By the manual, rebalancing leaves a tenth of a
 * drive free, and an eighth of the rest may be deleted data that is not worth compacting.
 */
const FITTING_SHARE = 0.77;

/** An acknowledged upload. */
export interface Version {
  readonly name: string;
  readonly bytes: Buffer;
  readonly blob: KnownBlob;
}

interface EndedVersion extends Version {
  readonly endedMs: number;
}

/** What the clients were promised. It knows nothing of the space policy. */
export class Ledger {
  readonly current = new Map<string, Version>();
  /** The deleted and overwritten versions since the last purge. */
  history: EndedVersion[] = [];
  private readonly site: Site;

  constructor(site: Site) {
    this.site = site;
  }

  add(version: Version): void {
    this.end(version.name);
    this.current.set(version.name, version);
  }

  end(name: string): void {
    const version = this.current.get(name);
    if (version) this.history.push({ ...version, endedMs: this.site.nowMs });
    this.current.delete(name);
  }

  /** The versions that must stay, however full the disks are. */
  get retained(): Version[] {
    const sinceMs = this.site.nowMs - (this.site.historyGivesWay ? DAY_MS : KEEP_MS);
    return [...this.current.values(), ...this.history.filter(({ endedMs }) => endedMs > sinceMs)];
  }

  /** The part of all usable space that the replicas of the current versions need. */
  get fullness(): number {
    const usableBytes = this.site.members.reduce((sum, host) => sum + usableBytesOf(host), 0);
    return (REPLICATION * sizeOfAll([...this.current.values()])) / usableBytes;
  }

  /** Whether each drive has room for all metadata, and for the retained blobs that the ring assigns to it. */
  get fits(): boolean {
    const { site, retained } = this;
    const ring = site.ring();
    const keepsExtraReplicas = (site.cluster.settings.maxReplication ?? REPLICATION) > REPLICATION;
    const metadataBytes = Math.max(...site.members.map(({ disk }) => disk.metadataSpace.fileBytes));
    return site.members.every((host) => {
      const share = retained.filter(({ blob }) => {
        const isOwner = ring.order(blob.key).indexOf(host.uuid) < REPLICATION;
        return isOwner || (keepsExtraReplicas && copyOn(host.disk, blob) !== null);
      });
      const backlogBytes = metadataBytes - host.disk.metadataSpace.fileBytes;
      return sizeOfAll(share) + backlogBytes <= FITTING_SHARE * usableBytesOf(host);
    });
  }
}

function sizeOfAll(versions: readonly Version[]): number {
  return versions.reduce((sum, { blob }) => sum + blob.bytes.length, 0);
}
