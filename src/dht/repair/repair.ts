import { forEachOf } from "../../core/async/concurrently.ts";
import type { RateLimit } from "../../core/async/rate-limit.ts";
import { hasCode, messageOf } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import { KIB } from "../../core/limits.ts";
import type { Services } from "../../core/services.ts";
import type { ClusterView, ViewNode } from "../cluster/cluster-view.ts";
import { type BlobBody, type BlobSource, type Peer, sourceOfBytes } from "../peer/peer.ts";
import { isSmall, readVerified, verifiedChunks } from "../replica/verify.ts";
import { askForReplicas, type ReplicaStatuses } from "./ask-nodes.ts";
import type { ForegroundLoad } from "./foreground-load.ts";
import type { LinkSharing } from "./link-sharing.ts";
import { ownChunks } from "./own-chunks.ts";
import type { Refusals } from "./refusals.ts";
import { lacks, ownersOf, planFor, type RepairPlan, type RepairTarget } from "./repair-plan.ts";

const REPAIR_CONCURRENCY = 4;

/** Smaller blobs take so little of a link that they are sent without precautions. */
const BULKY_MIN_BYTES = 64 * KIB;

/**
 * Before a blob is sent, the nodes that lacked it longer ago than this are asked again: another node may have sent it.
 */
const STATUS_MAX_AGE_MS = 250;

export interface RepairOptions extends Services {
  readonly view: () => ClusterView;
  readonly rate: Pick<RateLimit, "take">;
  readonly foreground: Pick<ForegroundLoad, "yieldTo">;
  readonly mayBeHere: (key: Key) => boolean;
  readonly onSurplus: (key: Key) => void;
  readonly refusals: Refusals;
  readonly links?: LinkSharing;
}

export interface RepairOutcome {
  readonly key: Key;
  /**
   * - `whole`: every owner already had a replica, has no room for one, or has deleted the blob.
   * - `repaired`: replicas were made, and now every owner has one.
   * - `failed`: some owner still lacks a replica, or some node did not respond.
   * - `in transit`: an upload or another repair is sending the blob, so it must be checked again later.
   * - `gone`: no node has the blob.
   */
  readonly result: "whole" | "repaired" | "failed" | "in transit" | "gone";
  readonly copies: number;
  readonly sentBytes: number;
  readonly error: string | null;
}

/** Repairs keys. Everything it sends or stores is verified on the way. */
export class Repair {
  /** Since the start, for repairs and drains. */
  sentBytes = 0;
  private readonly options: RepairOptions;

  constructor(options: RepairOptions) {
    this.options = options;
  }

  /** Repairs up to HAS_KEYS_MAX_COUNT blobs. Rejects only if the signal is aborted. */
  async repair(keys: readonly Key[], signal: AbortSignal): Promise<RepairOutcome[]> {
    const { view: current, foreground, links, clock, log } = this.options;
    const view = current();
    const statuses = await askForReplicas(keys, (key) => this.askedFor(key, view), { log, signal });
    const answeredMs = clock.nowMs();
    const outcomes: RepairOutcome[] = [];
    await forEachOf([...keys.entries()], REPAIR_CONCURRENCY, async ([i, key]) => {
      await foreground.yieldTo(signal);
      const known = statuses.get(key) as ReplicaStatuses;
      const needsLink = mayNeedBulkyTransfer(known);
      const repairKey = async () => {
        const isOld = clock.nowMs() > answeredMs + STATUS_MAX_AGE_MS;
        return this.one(key, view, isOld ? await this.renew(key, view, known, signal) : known, signal);
      };
      outcomes[i] = await (links && needsLink && !isLastReplica(known) ? links.run(repairKey, signal) : repairKey());
    });
    signal.throwIfAborted();
    return outcomes;
  }

  /**
   * The owners. A node that has or needs a replica also asks those ahead of it, because their replicas make its own
   * surplus, or may be the only ones.
   */
  private askedFor(key: Key, view: ClusterView): ViewNode[] {
    const order = view.repairOrder(key);
    const owners = ownersOf(order, view.replication);
    if (!owners.includes(view.ownNode) && !this.options.mayBeHere(key)) return owners.filter((node) => node.live);
    const ownPlace = order.findIndex((node) => node.uuid === view.self);
    const before = order.slice(0, Math.max(0, ownPlace)).slice(0, 2 * view.maxReplication);
    const asked = new Set([...owners, ...before, view.ownNode]);
    return [...asked].filter((node) => node.live);
  }

  /**
   * Asks again those that lacked the blob, which they can answer from memory. One that does not respond is left out.
   */
  private async renew(
    key: Key,
    view: ClusterView,
    known: ReplicaStatuses,
    signal: AbortSignal,
  ): Promise<ReplicaStatuses> {
    const lacking = [...known].flatMap(([uuid, status]) => (lacks(status) && view.node(uuid)) || []);
    const answers = await askForReplicas([key], () => lacking, { log: this.options.log, signal });
    const others = [...known].filter(([, status]) => !lacks(status));
    return new Map([...others, ...(answers.get(key) ?? [])]);
  }

  /** If owners answered "unknown", also asks the next nodes in the order. */
  private async askSpare(
    key: Key,
    view: ClusterView,
    known: ReplicaStatuses,
    signal: AbortSignal,
  ): Promise<ReplicaStatuses> {
    const passedOver = [...known.values()].filter((status) => status.state === "unknown" && !status.lacking).length;
    if (passedOver === 0) return known;
    const spare = ownersOf(view.repairOrder(key), view.replication + passedOver);
    const nodes = spare.filter((node) => node.live && !known.has(node.uuid));
    const answers = await askForReplicas([key], () => nodes, { log: this.options.log, signal });
    return new Map([...known, ...(answers.get(key) ?? [])]);
  }

  private async one(key: Key, view: ClusterView, known: ReplicaStatuses, signal: AbortSignal): Promise<RepairOutcome> {
    const statuses = await this.askSpare(key, view, known, signal);
    const plan = planFor(key, view, statuses, this.options.refusals);
    if (plan.holders.length === 0) {
      return { key, result: plan.unsure ? "failed" : "gone", copies: 0, sentBytes: 0, error: "no node has it" };
    }
    if (plan.surplus) this.options.onSurplus(key);
    if (plan.targets.length > 0 && [...statuses.values()].some(({ inTransit }) => inTransit)) {
      return { key, result: "in transit", copies: plan.holders.length, sentBytes: 0, error: null };
    }
    try {
      return await this.carryOut(key, view, plan, signal);
    } catch (error) {
      if (signal.aborted) throw error;
      return { key, result: "failed", copies: plan.holders.length, sentBytes: 0, error: messageOf(error) };
    }
  }

  private async carryOut(key: Key, view: ClusterView, plan: RepairPlan, signal: AbortSignal): Promise<RepairOutcome> {
    const copies = plan.holders.length;
    const unsure = plan.unsure ? "not every owner responded" : null;
    if (plan.targets.length === 0) {
      return { key, result: unsure ? "failed" : "whole", copies, sentBytes: 0, error: unsure };
    }
    const own = plan.holders.some((node) => node.uuid === view.self);
    const ownTarget = plan.targets.find(({ node }) => node.uuid === view.self);
    // The nodes that have a replica will find the key in their own comparison.
    if (!own && !ownTarget) throw new Error("replicas are missing, and this node has none to send");
    if (ownTarget) await this.fetch(key, ownTarget, plan.holders, signal);
    const targets = plan.targets.filter((target) => target !== ownTarget);
    const { made, sentBytes, errors } = await this.send(key, view.ownNode.peer, targets, signal);
    const failed = errors.length > 0 || unsure !== null;
    return {
      key,
      result: failed ? "failed" : "repaired",
      copies: copies + made + (own ? 0 : 1),
      sentBytes,
      error: errors[0] ?? unsure,
    };
  }

  /** A small blob is read once for all targets. For a large blob, each gets its own stream. */
  private async send(key: Key, own: Peer, targets: readonly RepairTarget[], signal: AbortSignal) {
    const sent = { made: 0, sentBytes: 0, errors: [] as string[] };
    if (targets.length === 0) return sent;
    const body = await own.get(key, undefined, signal);
    if (!body) return { ...sent, errors: ["the local replica was deleted"] };
    const source = await this.sourceOf(key, body, own, signal);
    const work = targets.map(async ({ node, purpose }) => {
      try {
        if (!(await this.isLackingAfterWait(key, node, source.sizeBytes, signal))) return;
        const { outcome } = await node.peer.put(key, source, signal, purpose);
        sent.made++;
        sent.sentBytes += source.sizeBytes;
        this.sentBytes += source.sizeBytes;
        this.options.log.debug({ key, node: node.uuid, outcome }, "sent a replica");
      } catch (error) {
        if (hasCode(error, "DELETED")) return; // the next comparison tells whether the replica is still missing
        if (hasCode(error, "NO_SPACE")) this.options.refusals.note(key, node, purpose);
        if (hasCode(error, "KEY_COLLISION"))
          this.options.log.error({ key, err: error }, `two blobs have the key ${key}`);
        sent.errors.push(`${node.baseUrl}: ${messageOf(error)}`);
      }
    });
    await Promise.all(work);
    return sent;
  }

  /** Waits for the rate limit, which can take long. Returns false if another sender has got to the node meanwhile. */
  private async isLackingAfterWait(key: Key, node: ViewNode, sizeBytes: number, signal: AbortSignal): Promise<boolean> {
    const { rate, clock, log } = this.options;
    const begunMs = clock.nowMs();
    await rate.take(sizeBytes, signal);
    if (clock.nowMs() <= begunMs + STATUS_MAX_AGE_MS) return true;
    const answers = await askForReplicas([key], () => [node], { log, signal });
    const status = answers.get(key)?.get(node.uuid);
    return status?.state !== "present" && !status?.inTransit;
  }

  private async sourceOf(key: Key, body: BlobBody, own: Peer, signal: AbortSignal): Promise<BlobSource> {
    if (isSmall(body.sizeBytes)) {
      const bytes = await readVerified(body, key);
      return sourceOfBytes(bytes);
    }
    body.close();
    return { sizeBytes: body.sizeBytes, read: () => ownChunks(own, key, signal) };
  }

  private async fetch(key: Key, own: RepairTarget, holders: readonly ViewNode[], signal: AbortSignal): Promise<void> {
    const errors: unknown[] = [];
    for (const node of holders) {
      try {
        const body = await node.peer.get(key, undefined, signal);
        if (!body) continue;
        try {
          await this.options.rate.take(body.sizeBytes, signal);
          const source = { sizeBytes: body.sizeBytes, read: () => verifiedChunks(body, key) };
          await own.node.peer.put(key, source, signal, own.purpose);
        } finally {
          body.close(); // the request may not have started, and its connection is limited
        }
        this.options.log.info({ key, from: node.uuid }, `fetched a missing replica of ${key}`);
        return;
      } catch (error) {
        if (signal.aborted) throw error;
        if (hasCode(error, "NO_SPACE")) this.options.refusals.note(key, own.node, own.purpose);
        errors.push(error);
      }
    }
    throw errors[0] ?? new Error("no node has it any more");
  }
}

function mayNeedBulkyTransfer(statuses: ReplicaStatuses): boolean {
  const all = [...statuses.values()];
  return (
    all.some(lacks) && all.some((status) => status.state === "present" && (status.sizeBytes ?? 0) >= BULKY_MIN_BYTES)
  );
}

function isLastReplica(statuses: ReplicaStatuses): boolean {
  return [...statuses.values()].filter(({ state }) => state === "present").length === 1;
}
