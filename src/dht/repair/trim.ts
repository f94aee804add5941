import type { StepResult } from "../../core/async/worker.ts";
import { messageOf } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import { TRIM_IDLE_MS, TRIM_RETRY_MS, VOUCH_BYTES_MAX, VOUCH_KEYS_MAX_COUNT } from "../../core/limits.ts";
import type { Random } from "../../core/random.ts";
import type { Services } from "../../core/services.ts";
import type { ClusterView, ViewNode } from "../cluster/cluster-view.ts";
import type { Epochs } from "../cluster/homes/epochs.ts";
import { countZones, spreadReplicas } from "../placement/failure-domains.ts";
import type { LocalPeer } from "../replica/local-peer.ts";
import type { Stat } from "../storage/backend.ts";
import { askForReplicas, askForVouches } from "./ask-nodes.ts";
import { lacks, nodesAheadOf } from "./repair-plan.ts";

export const TRIM_QUEUE_MAX_COUNT = 50_000;

export interface TrimOptions extends Services {
  readonly view: () => ClusterView;
  readonly localPeer: Pick<LocalPeer, "beginTrim" | "cancelTrim" | "finishTrim" | "resolveTrims" | "has" | "store">;
  readonly epochs: Pick<Epochs, "noteHolders" | "noteTrim">;
  readonly graceMs: number;
  /** Logs what would be deleted, and deletes nothing. */
  readonly dryRun: boolean;
  readonly onDeleted: (key: Key) => void;
  readonly random: Random;
}

/** `holders`: the nodes that must vouch for their replicas. */
export interface Surplus {
  readonly key: Key;
  readonly holders: readonly ViewNode[];
}

interface Marked extends Surplus {
  readonly stat: Stat;
}

/**
 * Chooses the replicas that make this node's replica needless, in as many zones as possible. Returns null if they are
 * too few, or if the blob needs this node's zone.
 */
export function keepersAmong(holders: readonly ViewNode[], view: ClusterView): ViewNode[] | null {
  const keepers = spreadReplicas(holders, () => true, view.keptReplicas).chosen;
  const losesZone = countZones(keepers) < Math.min(view.replication, countZones([...keepers, view.ownNode]));
  return keepers.length < view.keptReplicas || losesZone ? null : keepers;
}

/** The holders that repair prefers to this node. */
function betterPlaced(key: Key, holders: readonly ViewNode[], view: ClusterView): ViewNode[] {
  const { chosen } = spreadReplicas(view.order(key), (node) => node === view.ownNode || holders.includes(node));
  return chosen.slice(0, Math.max(0, chosen.indexOf(view.ownNode)));
}

/**
 * Deletes this node's surplus replicas once enough other nodes have vouched for theirs.
 *
 * Nodes can have different views of the cluster, so several may each take their own replica for the surplus one, and
 * rely on each other's. A node therefore marks its replica before it asks, and a marked replica is never vouched for.
 * Of all nodes that trim a blob, take the one that marked it last. Those that vouched for it had no mark then, and
 * since it was the last, they never mark the blob. So their replicas stay.
 *
 * Everything before `mark` only chooses candidates, and may be wrong without harm. docs/internals/architecture.md has
 * the whole
 * argument.
 */
export class Trim {
  private readonly options: TrimOptions;
  private readonly startedMs: number;
  private readonly waiting = new Map<Key, number>();
  private deleted = 0;
  private refused = 0;

  constructor(options: TrimOptions) {
    this.options = options;
    this.startedMs = options.clock.nowMs();
  }

  /** Returns false if there are too many. */
  add(key: Key): boolean {
    if (this.waiting.has(key)) return true;
    if (this.waiting.size >= TRIM_QUEUE_MAX_COUNT) return false;
    this.waiting.set(key, 0);
    return true;
  }

  status() {
    const { deleted, refused } = this;
    return {
      waiting: this.waiting.size,
      deleted,
      refused,
      /** Why nothing is trimmed at the moment; null if trimming is active. */
      blockedBecause: this.blocked(this.options.view()),
      dryRun: this.options.dryRun,
    };
  }

  async step(signal: AbortSignal): Promise<StepResult> {
    try {
      return await this.trimSome(signal);
    } finally {
      await this.options.localPeer.resolveTrims(); // rejects while one replica can't be deleted
    }
  }

  private async trimSome(signal: AbortSignal): Promise<StepResult> {
    const { view: current, clock } = this.options;
    const view = current();
    if (this.waiting.size === 0 || this.blocked(view) !== null) return "idle";
    const due = [...this.waiting].filter(([, atMs]) => atMs <= clock.nowMs()).slice(0, VOUCH_KEYS_MAX_COUNT);
    if (due.length === 0) return "idle";
    const surplus = await this.surplusOf(
      due.map(([key]) => key),
      view,
      signal,
    );
    if (surplus.length > 0) await this.trim(surplus, view, signal);
    return "busy";
  }

  private blocked({ stableSinceMs, disagreements, joined }: ClusterView): string | null {
    const { clock, graceMs } = this.options;
    const nowMs = clock.nowMs();
    if (!joined) return "this node has not joined its neighbors yet";
    if (disagreements.length > 0) return disagreements.join("; ");
    if (nowMs - this.startedMs < graceMs) return "this node was started less than CASK_TRIM_GRACE ago";
    return nowMs - stableSinceMs < graceMs ? "the cluster changed less than CASK_TRIM_GRACE ago" : null;
  }

  /** Live nodes ahead of this one in the order of the key, without draining ones. */
  private before(key: Key, view: ClusterView): ViewNode[] {
    const before = nodesAheadOf(view.ownNode, view.order(key)).filter((node) => !node.peer.isGo);
    return before.slice(0, 2 * view.maxReplication + 2);
  }

  /** The keys of which enough other nodes report a replica. The others leave the queue. */
  private async surplusOf(keys: readonly Key[], view: ClusterView, signal: AbortSignal): Promise<Surplus[]> {
    const before = new Map(keys.map((key) => [key, this.before(key, view)]));
    const nodesOf = (key: Key) => before.get(key) ?? [];
    const answers = await askForReplicas(keys, nodesOf, { log: this.options.log, signal });
    return keys.flatMap((key) => {
      const statusOf = ({ uuid }: ViewNode) => answers.get(key)?.get(uuid);
      const holders = nodesOf(key).filter((node) => statusOf(node)?.state === "present");
      const keepers = keepersAmong(betterPlaced(key, holders, view), view);
      if (keepers) return [{ key, holders: keepers }];
      // A node that lacks the blob may never have room for it. If it gets it, reconciliation reports the key again.
      if (nodesOf(key).some((node) => !holders.includes(node) && !lacks(statusOf(node)))) this.later(key);
      else this.waiting.delete(key);
      return [];
    });
  }

  /** Deletes those of the replicas for which all their holders vouch. Must not be called while trimming is blocked. */
  async trim(surplus: readonly Surplus[], view: ClusterView, signal: AbortSignal): Promise<void> {
    const { random, localPeer, log } = this.options;
    const nonce = random.hex(16);
    const marked: Marked[] = [];
    try {
      await this.mark(surplus, nonce, marked);
      const vouched = await this.vouchedFor(marked, nonce, view, signal);
      for (const replica of marked) if (vouched.has(replica.key)) await this.delete(replica, nonce);
    } catch (error) {
      if (signal.aborted) throw error;
      log.warn({ err: error }, `trimming failed and will be retried: ${messageOf(error)}`);
    } finally {
      for (const { key } of marked) await localPeer.cancelTrim(key, nonce);
      for (const { key } of marked) if (this.waiting.has(key)) this.later(key);
    }
  }

  /** Marks as many keys as can be read within one deadline. A larger blob is marked alone. */
  private async mark(surplus: readonly Surplus[], nonce: string, marked: Marked[]): Promise<void> {
    let bytes = 0;
    for (const { key, holders } of surplus) {
      if (bytes >= VOUCH_BYTES_MAX) return;
      const stat = await this.options.localPeer.beginTrim(key, nonce);
      if (!stat) {
        this.waiting.delete(key);
        continue;
      }
      bytes += stat.sizeBytes;
      marked.push({ key, holders, stat });
    }
  }

  private async vouchedFor(
    marked: readonly Marked[],
    nonce: string,
    view: ClusterView,
    signal: AbortSignal,
  ): Promise<Set<Key>> {
    const { clock, log, localPeer } = this.options;
    const holders = new Map(marked.map((each) => [each.key, each.holders]));
    const vouches = await askForVouches({
      sizes: new Map(marked.map(({ key, stat }) => [key, stat.sizeBytes])),
      nodesOf: (key) => holders.get(key) ?? [],
      nonce,
      ownStore: localPeer.store,
      view,
      clock,
      log,
      signal,
    });
    const enough = vouches.confirmedBy(view.keptReplicas);
    this.refused += marked.length - enough.size;
    return enough;
  }

  private async delete({ key, holders, stat }: Marked, nonce: string): Promise<void> {
    const { localPeer, epochs, log, dryRun, onDeleted } = this.options;
    if (dryRun) {
      log.info({ key }, `dry run: would delete the surplus replica of ${key}`);
      this.waiting.delete(key);
      return;
    }
    await epochs.noteTrim(key, holders);
    // Again afterwards, because other nodes may have counted this replica for an epoch that began meanwhile.
    const gone = await localPeer
      .finishTrim(key, nonce, stat.generation)
      .finally(() => epochs.noteHolders(key, holders));
    this.waiting.delete(key);
    if (!gone) return;
    this.deleted++;
    onDeleted(key);
    log.debug({ key }, "deleted a surplus replica");
  }

  private later(key: Key): void {
    const { clock, random, graceMs } = this.options;
    // The other nodes refuse during their own grace period; if that is short, retry sooner.
    const leastMs = Math.min(TRIM_RETRY_MS, Math.max(TRIM_IDLE_MS, graceMs));
    this.waiting.set(key, clock.nowMs() + leastMs * (1 + random.next()));
  }
}
