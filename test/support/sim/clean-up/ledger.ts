import { type Key, keyOfBytes } from "../../../../src/core/key.ts";
import type { KnownBlob } from "../oracle.ts";
import type { SimCluster } from "../sim-cluster.ts";

/** The requests between nodes that belong to a client's request may still arrive this long after its answer. */
const LATE_MS = 30_000;

const NEVER = Number.NEGATIVE_INFINITY;

export interface Content {
  readonly blob: KnownBlob;
  /** When an upload was last acknowledged. All times are true ones. */
  acknowledgedMs: number;
  /** When the last upload ended, or Infinity while one runs. */
  attemptEndedMs: number;
  attemptCount: number;
  /** The earliest time from which a mark may count. Null if the blob can have none. */
  markedMs: number | null;
  /** Until when a run may have been marking it. */
  markingEndedMs: number;
  /** The latest time of a mark for which any run was entitled to delete it. */
  entitledByMs: number;
  /**
   * `protected`: a client has used it, and no clean-up has been entitled to delete it since. `collected`: a clean-up has
   * reported it as deleted, and nobody has uploaded it since. Otherwise it may exist or not.
   */
  state: "protected" | "collected" | "open";
  /** It is protected by an upload, which has left a write quorum of replicas. A download promises only one. */
  hasQuorum: boolean;
}

/** What clients and operators were told about each content. It knows nothing of how nodes decide. */
export class Ledger {
  readonly contents = new Map<Key, Content>();
  private readonly cluster: SimCluster;

  constructor(cluster: SimCluster) {
    this.cluster = cluster;
  }

  add(bytes: Buffer): Content {
    const key = keyOfBytes(bytes);
    const content: Content = {
      blob: this.cluster.oracle.uploaded(key, bytes),
      acknowledgedMs: NEVER,
      attemptEndedMs: NEVER,
      attemptCount: 0,
      markedMs: null,
      markingEndedMs: NEVER,
      entitledByMs: NEVER,
      state: "open",
      hasQuorum: false,
    };
    this.contents.set(key, content);
    this.cluster.removable.add(key);
    return content;
  }

  of(key: Key): Content {
    return this.contents.get(key) as Content;
  }

  beginUpload(content: Content): void {
    content.attemptCount++;
    content.attemptEndedMs = Number.POSITIVE_INFINITY;
    if (content.state !== "collected") return;
    content.state = "open";
    this.cluster.count("collected blob uploaded again");
  }

  endUpload(content: Content, isAcknowledged: boolean): void {
    const { nowMs } = this.cluster.time;
    if (--content.attemptCount === 0) content.attemptEndedMs = nowMs;
    if (!isAcknowledged) return;
    content.acknowledgedMs = nowMs;
    content.hasQuorum = true;
    this.noteUse(content, nowMs);
  }

  /** A download that has found its blob counts from its beginning. */
  noteUse(content: Content, usedMs: number): void {
    if (content.markedMs !== null && content.markedMs < usedMs) {
      content.markedMs = content.markingEndedMs >= usedMs ? usedMs : null;
    }
    if (content.entitledByMs < usedMs) content.state = "protected";
  }

  /** The cluster has accepted a list. */
  noteNamed(keys: Iterable<Key>): void {
    for (const key of keys) this.of(key).markedMs = null;
  }

  /**
   * The rule: a run may delete a blob that its list lacks if the blob was marked by `markedByMs`, and since then no list
   * has named it and no client has used it. Returns whether that holds.
   */
  beginBatch(content: Content, markedByMs: number): boolean {
    const isEntitled = content.markedMs !== null && content.markedMs <= markedByMs;
    content.markedMs ??= this.cluster.time.nowMs;
    content.markingEndedMs = Number.POSITIVE_INFINITY;
    if (!isEntitled) return false;
    content.entitledByMs = Math.max(content.entitledByMs, markedByMs);
    content.hasQuorum = false;
    if (content.state === "protected") content.state = "open";
    return true;
  }

  endBatch(content: Content, hasFailed: boolean): void {
    content.markingEndedMs = this.cluster.time.nowMs + (hasFailed ? LATE_MS : 0);
  }

  noteDeleted(content: Content, sentMs: number): void {
    if (content.attemptEndedMs < sentMs - LATE_MS && content.state === "open") content.state = "collected";
  }

  inState(state: Content["state"]): Content[] {
    return [...this.contents.values()].filter((content) => content.state === state);
  }
}
