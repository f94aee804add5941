import { below, joinVectors, type Vector } from "../protocol/replication-protocol.ts";
import type { MetadataStore } from "../store/metadata-store.ts";
import type { KeyScope } from "../store/version-vectors.ts";
import type { Members } from "./members.ts";

/**
 * Above this number, unsettled changes are settled first instead of searched. After a start, all may count as
 * unsettled.
 */
const SEARCHED_MAX_COUNT = 1_000;

/** Tracks the settled changes, which every current node has. Forgetting them is safe: they are settled again. */
export class Settled {
  private readonly metastore: MetadataStore;
  private readonly members: Members;
  private vector: Vector;
  private onDisk: Vector | undefined;
  /** `MetadataStore.revision` at which all rows were settled. */
  private allAt: number | undefined;

  constructor(metastore: MetadataStore, members: Members) {
    this.metastore = metastore;
    this.members = members;
    this.onDisk = metastore.table.recall<Vector>("settled");
    this.vector = this.onDisk ?? {};
  }

  /**
   * Whether a node can be current while too few respond to settle a row, as with the default quorum. The last
   * running node can then serve only what it knows to be settled. So nodes tell each other, and store it.
   */
  get mustBeKnown(): boolean {
    return 2 * this.members.writeQuorum > this.members.count + 1;
  }

  /** All rows count as settled on a lone node. */
  private get isAssumed(): boolean {
    const { members } = this;
    return members.isComplete && members.others.length === 0 && !members.isLearner;
  }

  /** Returns the settled changes, abbreviated for a message that also carries the given version vector. */
  below(versionVector: Vector): Vector {
    if (this.isAssumed) this.vector = joinVectors(this.vector, versionVector);
    return below(versionVector, this.vector);
  }

  /** Records changes as settled, and persists that if `mustBeKnown`. */
  async add(vector: Vector): Promise<void> {
    this.vector = joinVectors(this.vector, vector);
    if (this.vector === this.onDisk || !this.mustBeKnown || this.members.others.length === 0) return;
    const adding = this.vector;
    await this.metastore.write("noteSettled", adding).catch(() => undefined);
    this.onDisk = adding;
  }

  /** Forgets retired series. */
  shorten(): void {
    const versionVector = this.metastore.table.versionVector();
    const entries = Object.entries(this.vector).filter(([series]) => series in versionVector);
    if (entries.length < Object.keys(this.vector).length) this.vector = Object.fromEntries(entries);
  }

  /** Whether `has` may block the event loop for long, by default for any scope. See `Settling.shortenSearch`. */
  needsLongSearch(scope?: KeyScope): boolean {
    return !this.hasAll && this.metastore.table.countSearched(this.vector, scope) > SEARCHED_MAX_COUNT;
  }

  private get hasAll(): boolean {
    const { revision } = this.metastore;
    return (revision !== undefined && revision === this.allAt) || this.isAssumed;
  }

  /** Whether all rows that a read of these object keys depends on are settled. */
  has(scope: KeyScope): boolean {
    const { revision, table } = this.metastore;
    if (this.hasAll) return true;
    if ("name" in scope && revision === undefined) return table.areCovered(scope, this.vector);
    if (Object.keys(below(table.versionVector(), this.vector)).length > 0) return table.areCovered(scope, this.vector);
    this.allAt = revision;
    return true;
  }
}
