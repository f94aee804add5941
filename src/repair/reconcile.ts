import { type ClusterView, failureDomainOf, type ViewNode } from "../cluster/cluster-view.ts";
import type { StepResult } from "../core/async/worker.ts";
import { messageOf } from "../core/errors.ts";
import type { Key } from "../core/key.ts";
import { type KeyDigest, type KeyRange, rangesOf, sameDigest } from "../core/key-range.ts";
import { DIGEST_RANGES_MAX_COUNT } from "../core/limits.ts";
import type { Random } from "../core/random.ts";
import type { Services } from "../core/services.ts";
import type { Peer } from "../peer/peer.ts";
import type { Segment } from "../placement/placement.ts";
import { groupByNode } from "./ask-nodes.ts";
import { compareKeys, type Difference, eachPage, lackingOf } from "./compare-keys.ts";
import { ownersOf } from "./repair-plan.ts";
import type { RepairQueue } from "./repair-queue.ts";

/** Wait after a comparison that found missing replicas or a peer that did not respond. */
export const RECONCILE_RETRY_MS = 2_000;

/** A rebuilding node repeats so many passes at the short interval while its replicas arrive. */
const HURRIED_PASSES_COUNT = 30;

export interface ReconcileOptions extends Services {
  readonly view: () => ClusterView;
  readonly own: Pick<Peer, "digests" | "keysIn">;
  readonly isReady: () => boolean;
  readonly queue: Pick<RepairQueue, "add" | "isFull" | "isBusy">;
  /** Reports a possible surplus replica. Returns whether it was accepted. */
  readonly onSurplus: (key: Key) => boolean;
  /** Called after a pass if this node has everything that it should have. */
  readonly onRebuilt: () => Promise<void>;
  /** Called after such a pass that also found every blob of this node on all of its owners. */
  readonly onFullyReplicated: () => Promise<void>;
  /** Called when the owners have the blobs of this node, with the least number of failure domains that hold each. */
  readonly onCaughtUp?: (spread: number) => void;
  readonly isRebuilding?: () => boolean;
  readonly random: Random;
}

const LACKING_MAX_COUNT = 1_000;

const SURPLUS_AGAIN_PASSES = 32;

/** How the replicas of some keys are compared. */
interface Comparison {
  /** The other owners and, if this node is not one, those ahead of it. Never Go nodes. */
  readonly peers: readonly ViewNode[];
  /** Those of the peers that should have the blobs of the range. */
  readonly owners: ReadonlySet<ViewNode>;
  readonly isOwner: boolean;
  /** True if enough nodes are ahead of this one to make its replicas surplus. */
  readonly maybeSurplus: boolean;
}

/** Adjacent segments with the same comparison. */
interface Part extends Comparison {
  readonly range: KeyRange;
}

/** Segments that one step adds: with 50 nodes, all of them would block requests for too long. */
export const DIVIDED_PER_STEP_COUNT = 100;

interface Pass {
  readonly view: ClusterView;
  readonly parts: readonly Part[];
  next: number;
  readonly begunMs: number;
  /** Every member was alive and responded, and this node lacks none of their keys. */
  complete: boolean;
  unanswered: boolean;
  missing: number;
  /** This node is being rebuilt, and expects replicas soon. */
  expectsReplicas: boolean;
  /** The keys of missing replicas. Null if they are too many, or some may not have been found. */
  lacking: Set<Key> | null;
}

/** Each pass under load finds uploads that are on their way. A replica is late only if two passes miss it. */
function hasCaughtUp({ view, lacking, unanswered }: Pass, before: Pass | null): boolean {
  if (unanswered || !lacking) return false;
  const earlier = before?.view === view && !before.unanswered ? before.lacking : null;
  return [...lacking].every((key) => earlier !== null && !earlier.has(key));
}

/** Finds missing replicas by comparing digests of key ranges, and queues them for repair. */
export class Reconcile {
  private readonly options: ReconcileOptions;
  private pass: Pass | null = null;
  private division: Division | null = null;
  private lastPass: Pass | null = null;
  private caughtUpWith: ClusterView | null = null;
  private passes = 0;
  private hurriedCount = 0;
  private lastMissing: number | null = null;
  private lastPassSeconds: number | null = null;
  /** The digests of each complete part. While they are unchanged, it needs no comparison. */
  private settled = new Map<Key, string>();
  private settledRing = "";

  constructor(options: ReconcileOptions) {
    this.options = options;
  }

  status() {
    const { passes, pass, lastMissing, lastPassSeconds } = this;
    return {
      passes,
      parts: pass?.parts.length ?? 0,
      partsDone: pass?.next ?? 0,
      /** Replicas that the last complete pass found missing on owners. */
      missingCopies: lastMissing,
      lastPassSeconds,
      /** The owners have all blobs that this node had when a member last started, failed or changed. */
      caughtUp: this.caughtUpWith === this.options.view(),
    };
  }

  async step(signal: AbortSignal): Promise<StepResult> {
    if (!this.options.isReady()) return { afterMs: 500 };
    if (this.options.queue.isFull || (!this.pass && this.options.queue.isBusy)) return { afterMs: 500 };
    const view = this.options.view();
    if (this.division?.view !== view) this.division = new Division(view);
    if (!this.division.advance(DIVIDED_PER_STEP_COUNT)) return "busy";
    const pass = this.passOf(this.division);
    const parts = pass.parts.slice(pass.next, pass.next + DIGEST_RANGES_MAX_COUNT);
    await this.compareAll(pass, parts, signal);
    pass.next += parts.length;
    if (pass.next < pass.parts.length) return "busy";
    await this.end(pass);
    // Replicas are being sent, or a peer has just started, so look again soon.
    return pass.missing > 0 || pass.unanswered || pass.expectsReplicas ? { afterMs: RECONCILE_RETRY_MS } : "idle";
  }

  /** Starts a new pass, also if the cluster changed during the last one. */
  private passOf({ view, parts }: Division): Pass {
    if (this.pass?.view === view) return this.pass;
    const ring = `${view.ringDigest} ${view.replication} ${view.maxReplication}`;
    if (ring !== this.settledRing) this.settled.clear();
    this.settledRing = ring;
    // Nodes start at different places, so that they seldom send the same blob at the same time.
    const turn = Math.floor(this.options.random.next() * parts.length);
    const turned = [...parts.slice(turn), ...parts.slice(0, turn)];
    this.pass = {
      view,
      parts: turned,
      next: 0,
      begunMs: this.options.clock.nowMs(),
      complete: view.joined && view.nodes.every((node) => node.live),
      unanswered: false,
      missing: 0,
      expectsReplicas: false,
      lacking: new Set(),
    };
    return this.pass;
  }

  private async end(pass: Pass): Promise<void> {
    this.caughtUpWith = hasCaughtUp(pass, this.lastPass) ? pass.view : null;
    if (this.division && this.caughtUpWith === this.options.view()) this.options.onCaughtUp?.(this.division.spread);
    this.hurriedCount = this.lastPass?.view === pass.view ? this.hurriedCount + Number(pass.expectsReplicas) : 0;
    this.lastPass = pass;
    this.passes++;
    this.pass = null;
    this.lastMissing = pass.missing;
    this.lastPassSeconds = (this.options.clock.nowMs() - pass.begunMs) / 1_000;
    // Members that joined during the pass were not compared with.
    if (!pass.complete || pass.view !== this.options.view()) return;
    if (pass.missing === 0) await this.options.onFullyReplicated();
    // A node on its own has no source for lost blobs.
    if (pass.view.nodes.length > 1) await this.options.onRebuilt();
  }

  private async compareAll(pass: Pass, parts: readonly Part[], signal: AbortSignal): Promise<void> {
    const own = await this.options.own.digests(
      parts.map(({ range }) => range),
      signal,
    );
    const worth = parts.map((part, i) => part.isOwner || (own[i] as KeyDigest).count > 0);
    const digests = await this.askPeers(
      pass,
      parts.filter((_, i) => worth[i]),
      signal,
    );
    for (const [i, part] of parts.entries()) {
      if (!worth[i]) continue;
      if (this.options.queue.isFull) [pass.complete, pass.lacking] = [false, null];
      else await this.comparePart(pass, { part, own: own[i] as KeyDigest, digests }, signal);
    }
  }

  private async askPeers(
    pass: Pass,
    parts: readonly Part[],
    signal: AbortSignal,
  ): Promise<Map<ViewNode, Map<Part, KeyDigest>>> {
    const answers = new Map<ViewNode, Map<Part, KeyDigest>>();
    const asks = [...groupByNode(parts, ({ peers }) => peers)].map(async ([node, asked]) => {
      try {
        const digests = await node.peer.digests(
          asked.map(({ range }) => range),
          signal,
        );
        answers.set(node, new Map(asked.map((part, i) => [part, digests[i] as KeyDigest])));
      } catch (error) {
        if (signal.aborted) throw error;
        pass.complete = false;
        pass.unanswered = true;
        this.options.log.debug(
          { node: node.uuid, err: error },
          `could not compare blobs with ${node.baseUrl}: ${messageOf(error)}`,
        );
      }
    });
    await Promise.all(asks);
    return answers;
  }

  private async comparePart(
    pass: Pass,
    { part, own, digests }: { part: Part; own: KeyDigest; digests: Map<ViewNode, Map<Part, KeyDigest>> },
    signal: AbortSignal,
  ): Promise<void> {
    const answered = part.peers.flatMap((node) => {
      const digest = digests.get(node)?.get(part);
      return digest ? [{ node, digest }] : [];
    });
    const state = [nameOf(own), ...answered.map(({ node, digest }) => `${nameOf(digest)} ${node.writeable}`)].join(" ");
    const all = answered.length === part.peers.length;
    // reported again occasionally, because another node's file may have been missing
    const again = part.maybeSurplus && own.count > 0 && this.passes % SURPLUS_AGAIN_PASSES === SURPLUS_AGAIN_PASSES - 1;
    if (all && !again && this.settled.get(part.range.from) === state) return;
    const lacking = new Map<Key, { nodes: number; writeable: boolean }>();
    let inOrder = all;
    for (const { node, digest } of answered) {
      if (sameDigest(own, digest)) continue;
      const difference = await this.differenceWith(node, part, { own, peer: digest }, signal);
      if (!difference) {
        pass.complete = false;
        pass.unanswered = true;
        inOrder = false;
        continue;
      }
      if (part.isOwner && difference.missingHere > 0) {
        pass.complete = false;
        if (this.isHurried) [pass.expectsReplicas, inOrder] = [true, false];
      }
      if (difference.truncated) inOrder = false;
      if (!part.owners.has(node)) continue;
      for (const key of difference.missingThere) {
        const before = lacking.get(key);
        lacking.set(key, { nodes: (before?.nodes ?? 0) + 1, writeable: node.writeable || before?.writeable === true });
      }
    }
    const wanted = this.queueAll(pass, lacking, 1 + answered.length);
    if (inOrder && !wanted && (!part.maybeSurplus || (await this.offerSurplus(part, signal)))) {
      this.settled.set(part.range.from, state);
    } else this.settled.delete(part.range.from);
  }

  private get isHurried(): boolean {
    return this.hurriedCount < HURRIED_PASSES_COUNT && this.options.isRebuilding?.() === true;
  }

  /** Returns null if the peer failed in the meantime. */
  private async differenceWith(
    node: ViewNode,
    part: Part,
    digests: { own: KeyDigest; peer: KeyDigest },
    signal: AbortSignal,
  ): Promise<Difference | null> {
    try {
      // a node that is not an owner has few of the keys, so all digests would differ
      if (!part.isOwner && digests.peer.count > 0)
        return await lackingOf(part.range, this.options.own, node.peer, signal);
      return await compareKeys(part.range, digests, { own: this.options.own, peer: node.peer }, signal);
    } catch (error) {
      if (signal.aborted) throw error;
      this.options.log.debug({ node: node.uuid, err: error }, "a comparison ended early");
      return null;
    }
  }

  /** Returns whether there was something to repair. Read-only nodes that lack a key don't count. */
  private queueAll(
    pass: Pass,
    lacking: ReadonlyMap<Key, { readonly nodes: number; readonly writeable: boolean }>,
    nodes: number,
  ): boolean {
    let wanted = false;
    for (const [key, by] of lacking) {
      if (!by.writeable) continue;
      wanted = true;
      pass.missing += by.nodes;
      if (pass.lacking && pass.lacking.add(key).size > LACKING_MAX_COUNT) pass.lacking = null;
      this.options.queue.add(key, nodes - by.nodes);
    }
    return wanted;
  }

  /** Returns whether all of them were accepted. If so, they need not be reported again. */
  private async offerSurplus(part: Part, signal: AbortSignal): Promise<boolean> {
    let all = true;
    await eachPage(this.options.own, part.range, signal, (keys) => {
      for (const key of keys) all = this.options.onSurplus(key) && all;
      return all;
    });
    return all;
  }
}

const SHARED_COMPARISONS_MAX_COUNT = 1_000;

interface NamedComparison {
  readonly comparison: Comparison;
  readonly text: string;
}

/** Merges adjacent ranges with the same nodes to compare with. Exported for its test. */
export class Division {
  readonly view: ClusterView;
  readonly parts: Part[] = [];
  /** The least number of failure domains among this node and the writeable owners of a part. */
  spread: number;
  private readonly segments: readonly Segment[];
  /** In a small cluster, thousands of segments have the same few orders of nodes. */
  private readonly comparisons = new Map<string, NamedComparison>();
  private next = 0;
  /** The last part's comparison as text: nodes in another order may need the same one. */
  private last = "";

  constructor(view: ClusterView) {
    this.view = view;
    this.spread = view.nodes.length;
    this.segments = view.repairSegments();
  }

  /** Adds the next `count` segments. Returns whether `parts` is complete. */
  advance(count: number): boolean {
    for (const segment of this.segments.slice(this.next, this.next + count)) {
      // The first segment wraps around. Its lower range comes last, beside the next segment.
      for (const range of rangesOf(segment.from, segment.to).reverse()) this.add(range, segment);
    }
    this.next += count;
    return this.next >= this.segments.length;
  }

  private add(range: KeyRange, { order }: Segment): void {
    const { comparison, text } = this.comparisonFor(order);
    const before = this.parts.at(-1);
    if (before && text === this.last && before.range.to === range.from) {
      this.parts[this.parts.length - 1] = { ...before, range: { from: before.range.from, to: range.to } };
    } else this.parts.push({ ...comparison, range });
    this.last = text;
  }

  private comparisonFor(order: readonly string[]): NamedComparison {
    const id = order.join();
    const known = this.comparisons.get(id);
    if (known) return known;
    const nodes = order.flatMap((uuid) => this.view.node(uuid) ?? []);
    const comparison = comparisonOf(nodes, this.view);
    const { peers, owners, isOwner, maybeSurplus } = comparison;
    const holders = [this.view.ownNode, ...peers.filter((node) => owners.has(node) && node.writeable)];
    this.spread = Math.min(this.spread, new Set(holders.map(failureDomainOf)).size);
    const named = peers.map((node) => `${node.uuid}${owners.has(node) ? "+" : ""}`).sort();
    const found = { comparison, text: [isOwner, maybeSurplus, ...named].join(" ") };
    if (this.comparisons.size < SHARED_COMPARISONS_MAX_COUNT) this.comparisons.set(id, found);
    return found;
  }
}

function comparisonOf(order: readonly ViewNode[], view: ClusterView): Comparison {
  const owners = ownersOf(order, view.replication);
  const isOwner = owners.some((node) => node.uuid === view.self);
  const place = order.findIndex((node) => node.uuid === view.self);
  const before = order.slice(0, Math.max(0, place)).filter((node) => node.live && !node.draining);
  const maybeSurplus = before.length >= view.maxReplication;
  const compared = isOwner ? owners : [...new Set([...owners, ...before.slice(0, view.maxReplication + 2)])];
  const peers = compared.filter((node) => node.uuid !== view.self && node.live && !node.peer.isGo);
  return { peers, owners: new Set(owners), isOwner, maybeSurplus };
}

function nameOf({ count, sum }: KeyDigest): string {
  return `${count} ${sum}`;
}
