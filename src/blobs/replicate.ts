import { type ClusterView, type ViewNode, zoneOf } from "../cluster/cluster-view.ts";
import type { Clock } from "../core/async/clock.ts";
import { type CaskError, hasCode, messageOf, withAddress } from "../core/errors.ts";
import { PEER_SYNC_MIN_BYTES_PER_MS } from "../core/limits.ts";
import type { BlobSource, PutReceipt } from "../peer/peer.ts";
import type { StagedUpload } from "../replica/staged-upload.ts";
import { isSmall } from "../replica/verify.ts";

/** If a replica is not durable after this time, plus an allowance for its transfer, another one is started. */
export const PUT_HEDGE_MS = 1_500;

/** Caps that allowance for a transfer that makes no progress, so that the client does not time out while a disk hangs. */
const TRANSFER_MAX_MS = 5_000;

export interface Copy {
  readonly node: string;
  readonly store: string;
  readonly outcome: PutReceipt["outcome"];
}

export interface Replicated {
  readonly copies: readonly Copy[];
  /** CASK_REPLICATION. */
  readonly wanted: number;
  /** See `ReplicateOptions.quorum`. */
  readonly needed: number;
  readonly success: boolean;
  /** True if no node that stored the blob had it before. */
  readonly isNew: boolean;
  readonly failures: readonly string[];
  /** True if every node that was tried is full. */
  readonly noSpace: boolean;
}

/** An upload that has its quorum waits this long for the remaining replicas. */
const EXTRA_REPLICAS_WAIT_MS = 1_000;

/** Blobs that can be made again, such as cache entries, wait only this long for replicas beyond the quorum. */
const SPARE_REPLICAS_WAIT_MS = 250;

/** An upload that has its quorum waits only this long for nodes that are known to be busy. */
const BUSY_NODES_WAIT_MS = 20;

/** If gossip reports too few live nodes, other nodes that have answered within this time get replicas, too. */
const HEARD_LATELY_MS = 2_000;

export interface ReplicateOptions {
  readonly upload: StagedUpload;
  readonly view: ClusterView;
  /** Replicas that must be durable, if the blob can be made again. By default, CASK_WRITE_QUORUM. */
  readonly quorum?: number | undefined;
  /** The replicas must be in two zones, if the cluster has two. */
  readonly needsTwoZones?: boolean | undefined;
  /** Whether the disk of a node is known to have much other work. */
  readonly isBusy?: ((node: ViewNode) => boolean) | undefined;
  /** Whether a node has stopped answering. Gossip takes some seconds longer to suspect it. */
  readonly isSilent?: ((node: ViewNode) => boolean) | undefined;
  readonly clock: Clock;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Sends an upload to the first CASK_REPLICATION writeable nodes of its key in parallel. If one
 * fails, the next node gets a replica; if one is slow, the next node is tried beside it. Once
 * `quorum` replicas are durable, it waits for the others at most as long again, or
 * one of the times above, and not for nodes that are known to be unreachable. Replicas are counted
 * by volume. Rejects with KEY_COLLISION if a node holds other bytes under the key, and with DELETED
 * if the blob was deleted. Other failures are in the result.
 */
export function replicate(options: ReplicateOptions): Promise<Replicated> {
  return new Copying(options).run();
}

class Copying {
  private readonly options: ReplicateOptions;
  private readonly queue: ViewNode[];
  private readonly wanted: number;
  private readonly quorum: number;
  private readonly copies = new Map<string, Copy>();
  /** The zones that have a replica so far. */
  private readonly zones = new Set<string>();
  private readonly zonesNeeded: number;
  private readonly failures: Array<{ node: ViewNode; error: unknown }> = [];
  private readonly controller = new AbortController();
  private readonly running = new Map<Promise<void>, ViewNode>();
  /** When each node last took a chunk of the upload. */
  private readonly progressMs = new Map<ViewNode, number>();
  private refusal: CaskError | undefined;
  private readonly begunMs: number;
  private isWaitOver = false;
  private cancelHedge: () => void = () => undefined;
  private cancelExtraWait: () => void = () => undefined;
  private wake: () => void = () => undefined;

  constructor(options: ReplicateOptions) {
    this.options = options;
    this.wanted = options.view.replication;
    this.quorum = options.quorum ?? options.view.writeQuorum;
    const staying = options.needsTwoZones ? options.view.nodes.filter(({ draining }) => !draining) : [];
    this.zonesNeeded = Math.min(2, this.wanted, new Set(staying.map(zoneOf)).size);
    this.begunMs = options.clock.nowMs();
    const order = options.view.writeOrder(options.upload.key);
    const silent = order.filter((node) => options.isSilent?.(node));
    this.queue = [...order.filter((node) => !silent.includes(node)), ...silent];
    if (this.queue.length < this.quorum) this.queue.push(...options.view.nodes.filter(this.isAliveAfterAll));
  }

  /** Gossip reports a node as dead if its gossip port is blocked, although it still answers HTTP requests. */
  private readonly isAliveAfterAll = ({ live, draining, peer }: ViewNode) =>
    !live && !draining && this.begunMs - (peer.lastHeardMs ?? Number.NEGATIVE_INFINITY) < HEARD_LATELY_MS;

  async run(): Promise<Replicated> {
    const { signal } = this.options;
    const onAbort = () => this.controller.abort(signal?.reason);
    signal?.addEventListener("abort", onAbort, { once: true });
    try {
      this.startMissing();
      this.watchForSlow();
      while (!this.isSettled()) {
        await new Promise<void>((resolve) => {
          this.wake = resolve;
        });
      }
    } finally {
      this.cancelHedge();
      this.cancelExtraWait();
      signal?.removeEventListener("abort", onAbort);
      // creating an Error takes long
      if (this.running.size > 0) this.controller.abort(new Error("enough replicas were stored"));
      // The stage is released after this, so no replica may still be reading from it.
      await Promise.all(this.running.keys());
    }
    signal?.throwIfAborted();
    if (this.refusal) throw this.refusal;
    return this.result();
  }

  private isSettled(): boolean {
    return (
      (this.copies.size >= this.wanted && this.hasEnoughZones) ||
      this.running.size === 0 ||
      this.isWaitOver ||
      (this.isEnough && this.isRestUnreachable()) ||
      this.refusal !== undefined ||
      this.controller.signal.aborted
    );
  }

  private get hasEnoughZones(): boolean {
    return this.zones.size >= this.zonesNeeded;
  }

  private get isEnough(): boolean {
    return this.copies.size >= this.quorum && this.hasEnoughZones;
  }

  private isRestUnreachable(): boolean {
    return [...this.running.values()].every(({ peer }) => peer.unreachableBecause != null);
  }

  private startMissing(): void {
    while (this.copies.size + this.running.size < this.wanted && this.queue.length > 0) this.startNext();
    if (this.running.size === 0 && !this.hasEnoughZones) this.startNext();
  }

  /** While all replicas are in one zone, or on their way there, nodes of other zones come first. */
  private takeNext(isHedge: boolean): ViewNode | undefined {
    if (this.hasEnoughZones) return this.queue.shift();
    const used = new Set([...this.zones, ...(isHedge ? [] : [...this.running.values()].map(zoneOf))]);
    const other = used.size === 1 ? this.queue.findIndex((node) => !used.has(zoneOf(node))) : 0;
    if (other >= 0) return this.queue.splice(other, 1)[0];
    return this.copies.size < this.wanted ? this.queue.shift() : undefined;
  }

  private startNext(isHedge = false): void {
    const node = this.takeNext(isHedge);
    if (!node) return;
    const work = this.send(node).finally(() => {
      this.running.delete(work);
      if (!this.controller.signal.aborted) this.startMissing();
      this.wake();
    });
    this.running.set(work, node);
  }

  private async send(node: ViewNode): Promise<void> {
    const { key } = this.options.upload;
    try {
      const { store, outcome } = await node.peer.put(key, this.sourceFor(node), this.controller.signal);
      const same = this.copies.get(store);
      if (same) throw new Error(`has a copy of the data folder of ${same.node}, which counts as the same replica`);
      const wasEnough = this.isEnough;
      this.zones.add(zoneOf(node));
      this.copies.set(store, { node: node.uuid, store, outcome });
      if (!wasEnough && this.isEnough) this.limitExtraWait();
    } catch (error) {
      if (hasCode(error, "KEY_COLLISION") || hasCode(error, "DELETED")) this.refusal = error;
      this.failures.push({ node, error });
    }
  }

  /** Records the progress of a transfer. This node's own peer commits the stage itself. */
  private sourceFor(node: ViewNode): BlobSource {
    const { upload, view, clock } = this.options;
    const { progressMs } = this;
    if (node.uuid === view.self || isSmall(upload.stage.sizeBytes)) return upload.stage;
    return {
      sizeBytes: upload.stage.sizeBytes,
      async *read() {
        for await (const chunk of upload.stage.read()) {
          yield chunk;
          progressMs.set(node, clock.nowMs());
        }
      },
    };
  }

  /** The upload has succeeded, so a slow node may delay the response only briefly. */
  private limitExtraWait(): void {
    const { clock, quorum, isBusy } = this.options;
    const stored = [...this.copies.values()].map(({ node }) => node);
    const rest = [...this.running.values()].filter(({ uuid }) => !stored.includes(uuid));
    const usualMs = quorum === undefined ? EXTRA_REPLICAS_WAIT_MS : SPARE_REPLICAS_WAIT_MS;
    const leastMs = isBusy && rest.length > 0 && rest.every(isBusy) ? BUSY_NODES_WAIT_MS : usualMs;
    const waitMs = Math.max(leastMs, clock.nowMs() - this.begunMs);
    this.cancelExtraWait = clock.timer(waitMs, () => {
      this.isWaitOver = true;
      this.wake();
    });
  }

  /** Starts another replica for each slow one. A transfer is not slow while it moves and is within its uncapped allowance. */
  private watchForSlow(): void {
    const { clock, upload } = this.options;
    const transferMs = Math.floor(upload.stage.sizeBytes / PEER_SYNC_MIN_BYTES_PER_MS);
    this.cancelHedge = clock.timer(PUT_HEDGE_MS + Math.min(transferMs, TRANSFER_MAX_MS), () => {
      if (this.isSettled()) return;
      const sinceMs = clock.nowMs() - PUT_HEDGE_MS;
      const moving = [...this.running.values()].filter((node) => (this.progressMs.get(node) ?? sinceMs) > sinceMs);
      const onTime = sinceMs < this.begunMs + transferMs ? moving.length : 0;
      const slow = Math.max(1, this.wanted - this.copies.size) - onTime;
      for (let i = 0; i < slow; i++) this.startNext(true);
      this.watchForSlow();
    });
  }

  private result(): Replicated {
    const copies = [...this.copies.values()];
    const needed = this.quorum;
    return {
      copies,
      wanted: this.wanted,
      needed,
      success: this.isEnough,
      isNew: copies.every((copy) => copy.outcome === "stored"),
      failures: this.failures.map(({ node, error }) => withAddress(node.baseUrl, messageOf(error))),
      noSpace: this.failures.length > 0 && this.failures.every(({ error }) => hasCode(error, "NO_SPACE")),
    };
  }
}
