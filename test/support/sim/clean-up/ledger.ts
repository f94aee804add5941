import { type Key, keyOfBytes } from "../../../../src/core/key.ts";
import type { KnownBlob } from "../oracle.ts";
import type { SimCluster } from "../sim-cluster.ts";

/** The replicas of an upload may still arrive this long after its client has got an answer. */
const LATE_REPLICAS_MS = 30_000;

export interface Content {
  readonly blob: KnownBlob;
  /** When an upload was last acknowledged, by the true time. */
  acknowledgedMs: number;
  /** Infinity while an upload runs. */
  attemptEndedMs: number;
  attemptCount: number;
  /**
   * `protected`: it was acknowledged, and no clean-up has been entitled to delete it since. `collected`: a clean-up has
   * reported it as deleted, and nobody has uploaded it since. Otherwise it may exist or not.
   */
  state: "protected" | "collected" | "open";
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
    const never = Number.NEGATIVE_INFINITY;
    const blob = this.cluster.oracle.uploaded(key, bytes);
    const content: Content = { blob, acknowledgedMs: never, attemptEndedMs: never, attemptCount: 0, state: "open" };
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
    content.state = "protected";
  }

  /** The rule: a clean-up may delete what was not acknowledged since its cutoff. A later upload protects it again. */
  beginDeletion(key: Key, cutoffMs: number): void {
    const content = this.of(key);
    if (content.state === "protected" && content.acknowledgedMs < cutoffMs) content.state = "open";
  }

  noteDeleted(key: Key, sentMs: number): void {
    const content = this.of(key);
    if (content.attemptEndedMs < sentMs - LATE_REPLICAS_MS && content.state === "open") content.state = "collected";
  }

  inState(state: Content["state"]): Content[] {
    return [...this.contents.values()].filter((content) => content.state === state);
  }
}
