import type { RateLimit } from "../../core/async/rate-limit.ts";
import type { StepResult } from "../../core/async/worker.ts";
import { hasCode, messageOf } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import { FIRST_KEY, keyAfter } from "../../core/key-range.ts";
import { TRIM_RETRY_MS, VOUCH_KEYS_MAX_COUNT } from "../../core/limits.ts";
import { handoverBytesOf } from "../../core/space-policy.ts";
import { accepts, type ClusterView, type ViewNode } from "../cluster/cluster-view.ts";
import { spreadReplicas } from "../placement/failure-domains.ts";
import type { LocalPeer } from "../replica/local-peer.ts";
import type { WriteState } from "../replica/write-state.ts";
import type { Inventory } from "../storage/inventory.ts";
import { askForReplicas, type ReplicaStatuses } from "./ask-nodes.ts";
import { ownChunks } from "./own-chunks.ts";
import { lacks } from "./repair-plan.ts";
import { keepersAmong, type Surplus, Trim, type TrimOptions } from "./trim.ts";

/** Paces the search through replicas that have nowhere to go. */
const FRUITLESS_PAUSE_MS = 100;

/** One peer may not know yet that a ban was lifted, so it suffices only in a cluster of two nodes. */
const WITNESS_COUNT = 2;

export interface HandoverOptions extends TrimOptions {
  readonly localPeer: TrimOptions["localPeer"] & Pick<LocalPeer, "get" | "remove">;
  readonly inventory: Pick<Inventory, "keysIn" | "ready">;
  readonly writes: Pick<WriteState, "volume" | "soonFreeBytes" | "isMetadataStuck" | "look">;
  readonly rate: Pick<RateLimit, "take">;
  /** Makes compaction reclaim all deleted data, however little a segment has. */
  readonly beginErasure: () => void;
  /** Resolves with whether that node has stored all metadata changes of this one. Never rejects. */
  readonly pushMetadata: (uuid: string) => Promise<boolean>;
}

/** A replica of this node, and what the other nodes have said about its blob. */
interface Replica {
  readonly key: Key;
  readonly sizeBytes: number;
  readonly holders: readonly ViewNode[];
  readonly lacking: readonly ViewNode[];
  /** The nodes that report the blob as deleted. */
  readonly refusing: readonly ViewNode[];
}

/**
 * Makes room for metadata, which keeps growing on a drive that takes no more uploads. It moves replicas to drives with
 * room, as long as no blob loses a replica or a zone. If the node can't store metadata any more, it learns of no
 * deletion, so it also removes the replicas that its peers refuse as deleted.
 *
 * A move ends with a trim, whose argument is in `README.md`, and which a dry run prevents. Removing a deleted blob
 * takes the place of garbage collection, and so happens in a dry run too.
 */
export class Handover {
  private readonly options: HandoverOptions;
  private readonly trim: Trim;
  private next = FIRST_KEY;
  /**
   * This pass has removed deleted replicas. Compaction waits for its end, or it would copy segments again and again.
   */
  private needsErasure = false;
  /** After copies that freed nothing, only replicas that need no further copy are moved until this time. */
  private copyAgainMs = Number.NEGATIVE_INFINITY;

  constructor(options: HandoverOptions) {
    this.options = options;
    this.trim = new Trim(options);
  }

  async step(signal: AbortSignal): Promise<StepResult> {
    const { inventory, writes, log } = this.options;
    const view = this.options.view();
    if (!inventory.ready || view.nodes.length === 1) return "idle";
    const wantedBytes = this.wantedBytes(view);
    if (wantedBytes <= 0 && !writes.isMetadataStuck) return "idle";

    const keys = inventory.keysIn({ from: this.next, to: undefined }, VOUCH_KEYS_MAX_COUNT);
    const informed = writes.isMetadataStuck ? await this.informPeers(view) : [];
    const answers = await askForReplicas(keys, (key) => [view.ownNode, ...candidatesFor(key, view)], { log, signal });
    const replicas = [...answers].flatMap(([key, statuses]) => replicaOf(key, statuses, view) ?? []);
    const hasRemoved = writes.isMetadataStuck && (await this.removeDeleted(replicas, informed, view, signal));
    this.needsErasure ||= hasRemoved;
    if (hasRemoved || (await this.move(replicas, wantedBytes, view, signal))) {
      await writes.look(0);
      return "busy";
    }
    const next = keys.length < VOUCH_KEYS_MAX_COUNT ? undefined : keyAfter(keys.at(-1) as Key);
    this.next = next ?? FIRST_KEY;
    if (next !== undefined) return { afterMs: FRUITLESS_PAUSE_MS };
    if (this.needsErasure) this.options.beginErasure();
    this.needsErasure = false;
    return "idle";
  }

  /** Returns the peers that know all that this node knows. Only what they answer afterwards reflects that. */
  private async informPeers(view: ClusterView): Promise<ViewNode[]> {
    const peers = view.nodes.filter((node) => node !== view.ownNode && mayBeWitness(node));
    const areInformed = await Promise.all(peers.map(({ uuid }) => this.options.pushMetadata(uuid)));
    return peers.filter((_peer, i) => areInformed[i]);
  }

  /** How much to move now. */
  private wantedBytes(view: ClusterView): number {
    const { writes, dryRun } = this.options;
    const { volume } = writes;
    const hasDestination = view.nodes.filter(({ live }) => live).length > view.keptReplicas && view.nodes.some(hasRoom);
    if (!volume || !hasDestination || dryRun || view.ownNode.draining || this.trim.status().blockedBecause) return 0;
    return handoverBytesOf(volume) - writes.soonFreeBytes;
  }

  /** Returns whether any replica has left this node. */
  private async move(
    replicas: readonly Replica[],
    wantedBytes: number,
    view: ClusterView,
    signal: AbortSignal,
  ): Promise<boolean> {
    const { clock, graceMs } = this.options;
    const mayCopy = clock.nowMs() >= this.copyAgainMs;
    const moved: Surplus[] = [];
    let movedBytes = 0;
    for (const replica of replicas.toSorted((a, b) => b.sizeBytes - a.sizeBytes)) {
      if (movedBytes >= wantedBytes) break;
      const keepers = keepersOf(replica, view);
      if (!keepers || keepers.some((node) => replica.refusing.includes(node))) continue;
      const targets = keepers.filter((node) => !replica.holders.includes(node));
      if (targets.length > 0 && !mayCopy) continue;
      const outcomes = await Promise.all(targets.map((node) => this.offer(replica, node, signal)));
      // A node refuses to vouch during its own grace period.
      if (outcomes.includes("stored")) this.copyAgainMs = clock.nowMs() + Math.max(graceMs, TRIM_RETRY_MS);
      if (outcomes.some((outcome) => outcome !== "stored")) continue;
      moved.push({ key: replica.key, holders: keepers });
      movedBytes += replica.sizeBytes;
    }
    const deletedBefore = this.trim.status().deleted;
    if (moved.length > 0) await this.trim.trim(moved, view, signal);
    const hasFreed = this.trim.status().deleted > deletedBefore;
    if (hasFreed) this.copyAgainMs = Number.NEGATIVE_INFINITY;
    return hasFreed;
  }

  /** Returns whether it removed any. A failure stops nothing, because another removal may make room for that one. */
  private async removeDeleted(
    replicas: readonly Replica[],
    informed: readonly ViewNode[],
    view: ClusterView,
    signal: AbortSignal,
  ): Promise<boolean> {
    const { localPeer, log } = this.options;
    let hasRemoved = false;
    for (const replica of replicas) {
      if (!(await this.isDeletedElsewhere(replica, informed, view, signal))) continue;
      try {
        await localPeer.remove(replica.key);
        hasRemoved = true;
      } catch (error) {
        log.warn(
          { key: replica.key, err: error },
          `could not remove a deleted blob, will try again: ${messageOf(error)}`,
        );
      }
    }
    return hasRemoved;
  }

  /**
   * This deletes a replica without a vouch and without a row of this node's own, so it needs other evidence. That peers
   * lack the blob proves nothing, because this may be its last replica. They must refuse it as deleted, and a peer that
   * merely lacks it stores the offered replica instead. Only peers that can still store metadata count, and none of the
   * candidates among them may have kept the blob. A witness may not know yet that a ban was lifted. The blob was then
   * stored again with a write quorum, so with a quorum of two, this is not its only replica.
   *
   * Unlike a drain, it can't ask its own row whether the blob is in use: this node stores no deletion any more, so its
   * rows would protect exactly the blobs that it must get rid of. But a rebuild from footers can revive a version whose
   * blob the peers have collected, and they refuse that blob until they have the revived row. So a witness must be one
   * of the `informed`, which had all rows of this node before they were asked.
   *
   * `view` must be the one in which the peers were asked. In a later one, the cluster may have shrunk to this node.
   */
  private async isDeletedElsewhere(
    replica: Replica,
    informed: readonly ViewNode[],
    view: ClusterView,
    signal: AbortSignal,
  ): Promise<boolean> {
    if (replica.holders.some(knowsDeletions)) return false;
    const neededCount = neededWitnessCount(view);
    const witnesses = replica.lacking.filter((node) => informed.includes(node)).slice(0, neededCount);
    if (witnesses.length < neededCount) return false;
    for (const node of witnesses) if ((await this.offer(replica, node, signal)) !== "deleted") return false;
    return true;
  }

  private async offer(
    { key, sizeBytes, refusing }: Replica,
    node: ViewNode,
    signal: AbortSignal,
  ): Promise<"stored" | "deleted" | "failed"> {
    const { localPeer, rate, log } = this.options;
    if (refusing.includes(node)) return "deleted";
    try {
      await node.peer.put(key, { sizeBytes, read: () => ownChunks(localPeer, key, signal) }, signal, "repair");
      await rate.take(sizeBytes, signal); // only now, because a refusal comes before most of the bytes
      return "stored";
    } catch (error) {
      if (signal.aborted) throw error;
      if (hasCode(error, "DELETED")) return "deleted";
      log.debug({ key, node: node.uuid, err: error }, `could not hand a replica over: ${messageOf(error)}`);
      return "failed";
    }
  }
}

/** Whether enough nodes run to tell one that can't store metadata which of its replicas are deleted. */
export function hasWitnesses(view: ClusterView): boolean {
  const witnesses = view.nodes.filter(mayBeWitness);
  return witnesses.length >= neededWitnessCount(view);
}

function mayBeWitness(node: ViewNode): boolean {
  return node.live && mayReceive(node) && knowsDeletions(node);
}

function neededWitnessCount(view: ClusterView): number {
  return view.nodes.length > 2 ? WITNESS_COUNT : 1;
}

function mayReceive(node: ViewNode): boolean {
  return !node.draining && !node.peer.isGo;
}

function knowsDeletions(node: ViewNode): boolean {
  return node.shortage !== "metadata";
}

function hasRoom(node: ViewNode): boolean {
  return accepts(node, "repair");
}

/** The nodes that would hold a blob without this one, and the full ones before them. */
function candidatesFor(key: Key, view: ClusterView): ViewNode[] {
  const others = view.order(key).filter((node) => node !== view.ownNode && mayReceive(node));
  return spreadReplicas(others, (node) => accepts(node, "rebalance"), Math.max(view.keptReplicas, WITNESS_COUNT))
    .considered;
}

function replicaOf(key: Key, statuses: ReplicaStatuses, view: ClusterView): Replica | null {
  const own = statuses.get(view.self);
  if (own?.state !== "present" || own.sizeBytes === null) return null;
  const candidates = candidatesFor(key, view);
  // A node that does not respond may have a replica. Gossip soon tells whether it is down.
  if (candidates.some(({ uuid }) => !statuses.has(uuid))) return null;
  const holders = candidates.filter(({ uuid }) => statuses.get(uuid)?.state === "present");
  const lacking = candidates.filter(({ uuid }) => lacks(statuses.get(uuid)));
  const refusing = lacking.filter(({ uuid }) => statuses.get(uuid)?.deleted);
  return { key, sizeBytes: own.sizeBytes, holders, lacking, refusing };
}

/** Prefers nodes that have a replica already, and then those that repair would choose. */
function keepersOf({ holders, lacking }: Replica, view: ClusterView): ViewNode[] | null {
  const roomy = lacking.filter((node) => accepts(node, "rebalance"));
  return keepersAmong([...new Set([...holders, ...roomy, ...lacking.filter(hasRoom)])], view);
}
