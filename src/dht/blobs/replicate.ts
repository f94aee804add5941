import { type Clock, withGrace } from "../../core/async/clock.ts";
import { CaskError, type ErrorCode, hasCode, messageOf, withAddress } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import { PEER_SYNC_MIN_BYTES_PER_MS, TINY_BLOB_MAX_BYTES } from "../../core/limits.ts";
import type { ClusterView, ViewNode } from "../cluster/cluster-view.ts";
import type { Epochs } from "../cluster/homes/epochs.ts";
import type { Witnesses } from "../cluster/homes/witnesses.ts";
import type { SlowPeers, Timing } from "../cluster/slow-peers.ts";
import type { BlobSource, PutReceipt } from "../peer/peer.ts";
import { zoneOf } from "../placement/failure-domains.ts";
import { meetsQuorum, spansEnoughZones, type WriteQuorum, writeQuorumOf } from "../placement/write-quorum.ts";
import type { InTransit } from "../replica/in-transit.ts";
import type { StagedUpload } from "../replica/staged-upload.ts";
import { isSmall } from "../replica/verify.ts";
import type { SiblingDrives } from "../storage/disk/sibling-drive.ts";
import type { LateUploads } from "./late-uploads.ts";
import { type PaceHints, PeerPace } from "./peer-pace.ts";
import type { FailedUpload } from "./twins.ts";

/** If a replica is not durable after this time, plus an allowance for its transfer, another one is started. */
export const PUT_HEDGE_MS = 1_500;

/**
 * Caps that allowance for a transfer that makes no progress, so that the client does not time out while a disk hangs.
 */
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
  /** True if it has failed only because searches would not find its replicas. */
  readonly isAstray: boolean;
}

/** An upload that has its quorum waits this long for the remaining replicas. */
const EXTRA_REPLICAS_WAIT_MS = 1_000;

/** Blobs that can be made again, such as cache entries, wait only this long for replicas beyond the quorum. */
const SPARE_REPLICAS_WAIT_MS = 250;

/** An upload that has its quorum waits only this long for nodes that are known to be busy. */
const BUSY_NODES_WAIT_MS = 20;

/** A node that answers with one of these has not stored the upload. */
const REFUSALS: readonly ErrorCode[] = ["KEY_COLLISION", "KEY_MISMATCH", "DELETED", "READ_ONLY", "NO_SPACE"];

/** What all uploads of a node share. The optional parts only save time or traffic. */
export interface ReplicationServices {
  readonly epochs: Pick<Epochs, "wanted" | "noteHolders">;
  readonly witnesses: Pick<Witnesses, "find">;
  readonly slowPeers?: SlowPeers | undefined;
  readonly lateUploads?: LateUploads | undefined;
  readonly siblingDrives?: Pick<SiblingDrives, "has"> | undefined;
  readonly inTransit?: InTransit | undefined;
  /** Called if an upload has succeeded, and its last transfer ends with fewer replicas than wanted. */
  readonly onUnderReplicated: (key: Key, replicas: number) => void;
  /** Hashes this node's replica, and moves it to quarantine if it is wrong. Resolves with false unless it is right. */
  readonly verifyOwn: (key: Key) => Promise<boolean>;
  /** Called if an upload collides, gets too few replicas or is aborted, before its client is told. Never rejects. */
  readonly onFailed: (failed: FailedUpload) => Promise<void>;
}

export interface ReplicateOptions extends PaceHints {
  readonly upload: StagedUpload;
  readonly view: ClusterView;
  /** Replicas that must be durable, if the blob can be made again. By default, CASK_WRITE_QUORUM. */
  readonly quorum?: number | undefined;
  /** The replicas must be in two zones, if the cluster has two. */
  readonly needsTwoZones?: boolean | undefined;
  readonly clock: Clock;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Sends an upload to the first CASK_REPLICATION writeable nodes of its key in parallel. If one fails, the next node
 * gets a replica; if one stalls, the next node is tried beside it. Once `quorum` replicas are durable, it waits for the
 * others at most as long again, or one of the times above, and not for nodes that are known to be slow or unreachable.
 * Their transfers go on in the background. If too few of these nodes are in the blob's home, others there get one too.
 *
 * Replicas are counted by volume. Each receiver hashes its replica. Rejects with KEY_COLLISION if a node holds other
 * bytes under the key, with DELETED if the blob was deleted, and with STORAGE_FAILED if this node's replica turns out
 * not to match its key. Other failures are in the result.
 */
export function replicate(options: ReplicateOptions, services: ReplicationServices): Promise<Replicated> {
  return new Copying(options, services).run();
}

class Copying {
  private readonly options: ReplicateOptions;
  private readonly services: ReplicationServices;
  /**
   * Slow owners whose backlog is too long. Repair sends their replicas, unless the upload can't succeed without them.
   */
  private readonly deferred: ViewNode[] = [];
  private readonly queue: ViewNode[];
  private readonly wanted: number;
  private readonly quorum: WriteQuorum;
  private readonly copies = new Map<string, Copy>();
  private readonly holders: ViewNode[] = [];
  /** The nodes that had no intact replica before this upload. */
  private readonly newHolders: ViewNode[] = [];
  private readonly failures: Array<{ node: ViewNode; error: unknown }> = [];
  private readonly controller = new AbortController();
  private readonly running = new Map<Promise<Timing>, ViewNode>();
  /** When each node last took a chunk of the upload, or reported that it is copying its file. */
  private readonly progressMs = new Map<ViewNode, number>();
  private readonly pace: PeerPace;
  private refusal: CaskError | undefined;
  private readonly begunMs: number;
  private isWaitOver = false;
  private isAstray = false;
  private hasAnswered = false;
  private cancelHedge: () => void = () => undefined;
  private cancelExtraWait: () => void = () => undefined;
  private wake: () => void = () => undefined;

  constructor(options: ReplicateOptions, services: ReplicationServices) {
    this.options = options;
    this.services = services;
    this.wanted = options.view.replication;
    const staying = options.view.nodes.filter(({ draining }) => !draining);
    this.quorum = writeQuorumOf(staying, {
      replication: this.wanted,
      writeQuorum: options.quorum ?? options.view.writeQuorum,
      needsTwoZones: options.needsTwoZones === true,
    });
    this.begunMs = options.clock.nowMs();
    const { view, upload } = options;
    const neededCount = this.quorum.replicaCount;
    this.pace = new PeerPace({ hints: options, slowPeers: services.slowPeers, view, neededCount });
    this.queue = this.pace.candidates(view.writeOrder(upload.key), this.begunMs);
  }

  async run(): Promise<Replicated> {
    const { signal, upload } = this.options;
    const transit = this.services.inTransit?.begin(upload.key, "upload");
    const onAbort = () => this.controller.abort(signal?.reason);
    signal?.addEventListener("abort", onAbort, { once: true });
    try {
      if (this.services.lateUploads?.isHalfFull) this.deferSlowOwners();
      this.startMissing();
      this.compareNodes();
      this.watchForSlow();
      while (!this.isSettled()) {
        await new Promise<void>((resolve) => {
          this.wake = resolve;
        });
      }
      // A blob that can be made again is promised no certain 404, and often has a single replica at this point.
      const mustBeFound = this.hasSucceeded && this.options.quorum === undefined;
      if (mustBeFound && !this.services.epochs.noteHolders(upload.key, this.holders)) {
        this.isAstray = !(await this.services.witnesses.find(upload.key, this.holders));
      }
    } finally {
      this.cancelHedge();
      this.cancelExtraWait();
      signal?.removeEventListener("abort", onAbort);
      this.hasAnswered = true;
      await this.finish(async () => {
        // Before the doubt is resolved, because the client may have its answer already.
        const isShort = this.hasSucceeded && this.copies.size < this.wanted;
        if (this.isKeyInDoubt) await this.resolveDoubt();
        transit?.[Symbol.dispose]();
        if (isShort) this.services.onUnderReplicated(upload.key, this.copies.size);
      });
    }
    if (!this.hasSucceeded || signal?.aborted) await this.reportFailure();
    signal?.throwIfAborted();
    if (this.refusal) throw this.refusal;
    return this.result();
  }

  /**
   * Whether a receiver has computed another key, and none has confirmed this one. Usually the bytes were damaged on
   * their way. But if this node has hashed them wrongly, its own replica matches its fingerprints, and would be served.
   */
  private get isKeyInDoubt(): boolean {
    const isOnlyHere = this.holders.length === 1 && this.holders[0]?.uuid === this.options.view.self;
    return isOnlyHere && this.failures.some(({ error }) => hasCode(error, "KEY_MISMATCH"));
  }

  private async resolveDoubt(): Promise<void> {
    const { key } = this.options.upload;
    if (await this.services.verifyOwn(key)) return;
    const advice = "repeat it, and check this node's memory and disk";
    this.refusal ??= new CaskError("STORAGE_FAILED", `the upload no longer matches ${key}: ${advice}`);
  }

  private reportFailure(): Promise<void> {
    const unanswered = this.failures.filter(({ error }) => !REFUSALS.some((code) => hasCode(error, code)));
    return this.services.onFailed({
      upload: this.options.upload,
      hasCollided: this.hasCollided,
      newHolders: this.newHolders,
      uncertain: [...unanswered.map(({ node }) => node), ...this.running.values()],
    });
  }

  /** Lets the remaining transfers go on in the background, or else aborts them. Calls `onEnd` after the last one. */
  private async finish(onEnd: () => Promise<void>): Promise<void> {
    if (this.running.size === 0) return onEnd();
    const { upload, view } = this.options;
    const ended = Promise.all(this.running.keys()).then(onEnd);
    const isCertain = this.hasSucceeded && !this.isKeyInDoubt;
    const areWanted = isCertain && this.copies.size < this.wanted && !this.controller.signal.aborted;
    if (areWanted && this.services.lateUploads?.tryAdd(upload.stage.sizeBytes, ended)) {
      upload.inUseUntil = ended;
      // This node's own replica is never left behind, so that a slow disk holds back its clients.
      await [...this.running].find(([, { uuid }]) => uuid === view.self)?.[0];
      return;
    }
    this.controller.abort(new Error("enough replicas were stored"));
    await ended; // the stage is released after this
  }

  private compareNodes(): void {
    if (this.running.size < 3) return; // no node could be slower than the majority
    const { upload, view } = this.options;
    const kind = upload.stage.sizeBytes <= TINY_BLOB_MAX_BYTES ? "small replica" : "large replica";
    this.services.slowPeers?.compare(kind, view.self, () => [...this.running.keys()]);
  }

  private deferSlowOwners(): void {
    for (const node of this.pace.deferrable(this.queue.slice(0, this.wanted))) {
      this.deferred.push(...this.queue.splice(this.queue.indexOf(node), 1));
    }
  }

  private recallDeferred(): void {
    this.queue.unshift(...this.deferred.splice(0));
  }

  private isSettled(): boolean {
    // A replica without a receipt can be withdrawn only later, and is served until then.
    if (this.hasCollided) return this.running.size === 0;
    return (
      (this.copies.size >= this.wanted && this.hasEnoughZones && this.isAtHome) ||
      this.running.size === 0 ||
      this.isWaitOver ||
      (this.isEnough && this.isRestDispensable() && this.isAtHome) ||
      this.refusal !== undefined ||
      this.controller.signal.aborted
    );
  }

  private get hasCollided(): boolean {
    return this.failures.some(({ error }) => hasCode(error, "KEY_COLLISION"));
  }

  private get hasEnoughZones(): boolean {
    return spansEnoughZones(this.holders, this.quorum);
  }

  /** An upload can succeed without this, but then all searches must ask everybody for a while. */
  private get isAtHome(): boolean {
    return this.services.epochs.wanted?.isAtHome(this.options.upload.key, this.holders) ?? true;
  }

  private get isEnough(): boolean {
    return meetsQuorum(this.holders, this.quorum);
  }

  private get hasSucceeded(): boolean {
    return this.isEnough && this.refusal === undefined && !this.isAstray;
  }

  private isRestDispensable(): boolean {
    return [...this.running.values()].every((node) => this.pace.isDispensable(node, this.holders));
  }

  private startMissing(): void {
    if (this.refusal) return;
    if (this.failures.length > 0) this.recallDeferred();
    const wantedNow = this.wanted - this.deferred.length;
    while (this.copies.size + this.running.size < wantedNow && this.queue.length > 0) this.startNext();
    if (this.running.size > 0 || (this.hasEnoughZones && this.isAtHome)) return;
    this.recallDeferred();
    if (this.hasEnoughZones) this.start(this.takeNextAtHome());
    else this.startNext();
  }

  private takeNextAtHome(): ViewNode | undefined {
    const home = this.services.epochs.wanted?.homeOf(this.options.upload.key);
    const at = this.queue.findIndex(({ uuid }) => home?.includes(uuid));
    return at < 0 ? undefined : this.queue.splice(at, 1)[0];
  }

  /** While all replicas are in one zone, or on their way there, nodes of other zones come first. */
  private takeNext(isHedge: boolean): ViewNode | undefined {
    if (!isHedge && this.failures.length > 0) this.preferUnusedZone();
    if (this.hasEnoughZones) return this.queue.shift();
    const used = new Set([...this.holders, ...(isHedge ? [] : this.running.values())].map(zoneOf));
    const other = used.size === 1 ? this.queue.findIndex((node) => !used.has(zoneOf(node))) : 0;
    if (other >= 0) return this.queue.splice(other, 1)[0];
    return this.copies.size < this.wanted ? this.queue.shift() : undefined;
  }

  /** The replica that a drive has refused goes to another drive of that machine, not to a machine that has one. */
  private preferUnusedZone(): void {
    const used = new Set([...this.holders, ...this.running.values()].map(zoneOf));
    const at = this.queue.findIndex((node) => !used.has(zoneOf(node)));
    if (at > 0) this.queue.unshift(...this.queue.splice(at, 1));
  }

  private startNext(isHedge = false): void {
    this.start(this.takeNext(isHedge));
  }

  private start(node: ViewNode | undefined): void {
    if (!node) return;
    const work = this.send(node).finally(() => {
      this.running.delete(work);
      if (!this.controller.signal.aborted && !this.hasAnswered) this.startMissing();
      this.wake();
    });
    this.running.set(work, node);
  }

  private async send(node: ViewNode): Promise<Timing> {
    const { key } = this.options.upload;
    try {
      const { store, outcome } = await node.peer.put(key, this.sourceFor(node), this.controller.signal);
      if (outcome !== "known") this.newHolders.push(node);
      const same = this.copies.get(store);
      if (same) throw new Error(`has a copy of the data folder of ${same.node}, which counts as the same replica`);
      const wasEnough = this.isEnough;
      this.holders.push(node);
      this.copies.set(store, { node: node.uuid, store, outcome });
      if (!wasEnough && this.isEnough) this.limitExtraWait();
      return { node, tookMs: this.options.clock.nowMs() - this.begunMs };
    } catch (error) {
      if (hasCode(error, "KEY_COLLISION") || hasCode(error, "DELETED")) this.refusal = error;
      this.failures.push({ node, error });
      return { node, tookMs: Number.POSITIVE_INFINITY };
    }
  }

  /** Records the progress of a transfer. This node's own peer commits the stage itself. */
  private sourceFor(node: ViewNode): BlobSource {
    const { upload, view, clock } = this.options;
    if (node.uuid === view.self || isSmall(upload.stage.sizeBytes)) return upload.stage;
    const onProgress = () => void this.progressMs.set(node, clock.nowMs());
    const name = this.services.siblingDrives?.has(node.baseUrl) ? upload.stage.fileName : undefined;
    return {
      sizeBytes: upload.stage.sizeBytes,
      sharedFile: name === undefined ? undefined : { stagedBy: view.ownNode.baseUrl, name, onProgress },
      async *read() {
        for await (const chunk of upload.stage.read()) {
          yield chunk;
          onProgress();
        }
      },
    };
  }

  /** The upload has succeeded, so a slow node may delay the response only briefly. */
  private limitExtraWait(): void {
    const { clock, quorum } = this.options;
    const rest = [...this.running.values()].filter((node) => !this.holders.includes(node));
    const usualMs = quorum === undefined ? EXTRA_REPLICAS_WAIT_MS : SPARE_REPLICAS_WAIT_MS;
    const isRestBusy = rest.length > 0 && rest.every((node) => this.pace.isBusy(node));
    const leastMs = isRestBusy ? BUSY_NODES_WAIT_MS : usualMs;
    const waitMs = Math.max(leastMs, clock.nowMs() - this.begunMs);
    this.cancelExtraWait = clock.timer(withGrace(clock, waitMs), () => {
      this.isWaitOver = true;
      this.wake();
    });
  }

  /** Starts another replica for each one that is not on time. */
  private watchForSlow(): void {
    const { clock } = this.options;
    const hedgeMs = PUT_HEDGE_MS + Math.min(this.transferMs, TRANSFER_MAX_MS);
    this.cancelHedge = clock.timer(withGrace(clock, hedgeMs), () => {
      if (this.refusal || this.isSettled()) return;
      const onTimeCount = [...this.running.values()].filter((node) => this.isOnTime(node)).length;
      const overdueCount = Math.max(1, this.wanted - this.deferred.length - this.copies.size) - onTimeCount;
      if (overdueCount > 0) this.recallDeferred();
      for (let i = 0; i < overdueCount; i++) this.startNext(true);
      this.watchForSlow();
    });
  }

  private get transferMs(): number {
    return Math.floor(this.options.upload.stage.sizeBytes / PEER_SYNC_MIN_BYTES_PER_MS);
  }

  /** A transfer is on time while it moves and is within its uncapped allowance. */
  private isOnTime(node: ViewNode): boolean {
    if (this.pace.isHeldUpByLink(node)) return true;
    const sinceMs = this.options.clock.nowMs() - PUT_HEDGE_MS;
    return (this.progressMs.get(node) ?? sinceMs) > sinceMs && sinceMs < this.begunMs + this.transferMs;
  }

  private result(): Replicated {
    const copies = [...this.copies.values()];
    const needed = this.quorum.replicaCount;
    return {
      copies,
      wanted: this.wanted,
      needed,
      success: this.isEnough && !this.isAstray,
      isAstray: this.isAstray,
      isNew: copies.every((copy) => copy.outcome === "stored"),
      failures: this.failures.map(({ node, error }) => withAddress(node.baseUrl, messageOf(error))),
      noSpace: this.failures.length > 0 && this.failures.every(({ error }) => hasCode(error, "NO_SPACE")),
    };
  }
}
