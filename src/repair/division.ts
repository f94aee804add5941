import { accepts, type ClusterView, type ViewNode } from "../cluster/cluster-view.ts";
import { type KeyRange, rangesOf } from "../core/key-range.ts";
import { countFailureDomains, spreadReplicas } from "../placement/failure-domains.ts";
import type { Segment } from "../placement/placement.ts";
import { nodesAheadOf, ownersOf } from "./repair-plan.ts";

/** How the replicas of some keys are compared. */
interface Comparison {
  /** The other owners and, if this node is not one, those ahead of it. Never Go nodes. */
  readonly peers: readonly ViewNode[];
  /** The peers that should have the blobs of the range. */
  readonly owners: ReadonlySet<ViewNode>;
  readonly isOwner: boolean;
  /** This node would be an owner even if all nodes had room. */
  readonly isPreferred: boolean;
  /** Some owner is read-only or short of space, so the owners need not all have the same blobs. */
  readonly isUneven: boolean;
  /** True if enough nodes are ahead of this one to make its replicas surplus. */
  readonly maybeSurplus: boolean;
}

/** Adjacent segments with the same comparison. */
export interface Part extends Comparison {
  readonly range: KeyRange;
}

const SHARED_COMPARISONS_MAX_COUNT = 1_000;

interface NamedComparison {
  readonly comparison: Comparison;
  readonly text: string;
}

/** Merges adjacent ranges with the same nodes to compare with. */
export class Division {
  readonly view: ClusterView;
  readonly parts: Part[] = [];
  /** The least number of failure domains among this node and the owners that get the uploads of a part. */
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
    const { peers, owners, isOwner, isPreferred, isUneven, maybeSurplus } = comparison;
    // Uploads go to these. Further owners only stand in for those that are short of space.
    const receivers = spreadReplicas(
      nodes,
      (node) => owners.has(node) && (node.writeable || node.awaited),
      this.view.replication,
    ).chosen;
    const holders = [this.view.ownNode, ...peers.filter((node) => receivers.includes(node))];
    this.spread = Math.min(this.spread, countFailureDomains(holders));
    const named = peers.map((node) => `${node.uuid}${owners.has(node) ? "+" : ""}`).sort();
    const found = { comparison, text: [isOwner, isPreferred, isUneven, maybeSurplus, ...named].join(" ") };
    if (this.comparisons.size < SHARED_COMPARISONS_MAX_COUNT) this.comparisons.set(id, found);
    return found;
  }
}

function comparisonOf(order: readonly ViewNode[], view: ClusterView): Comparison {
  const owners = ownersOf(order, view.replication);
  const isOwner = owners.some((node) => node.uuid === view.self);
  const before = nodesAheadOf(view.ownNode, order);
  const maybeSurplus = before.length >= view.keptReplicas;
  const compared = isOwner ? owners : [...new Set([...owners, ...before.slice(0, view.maxReplication + 2)])];
  const peers = compared.filter((node) => node.uuid !== view.self && node.live && !node.peer.isGo);
  const isUneven = owners.some((node) => node.live && !accepts(node, "rebalance"));
  const preferred = spreadReplicas(order, (node) => !node.draining, view.replication).chosen;
  const isPreferred = preferred.some((node) => node.uuid === view.self);
  return { peers, owners: new Set(owners), isOwner, isPreferred, isUneven, maybeSurplus };
}
