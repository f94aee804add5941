import { type KeyRange, rangesOf } from "../../core/key-range.ts";
import { accepts, type ClusterView, type ViewNode } from "../cluster/cluster-view.ts";
import { countFailureDomains, spreadReplicas } from "../placement/failure-domains.ts";
import type { Segment } from "../placement/placement.ts";
import { inParts } from "./compare-keys.ts";
import { findDistantSegments } from "./distant-segments.ts";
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

/** Adjacent segments with the same comparison, or a distant stretch of the ring. */
export interface Part extends Comparison {
  readonly range: KeyRange;
  /**
   * Only in a distant part, which has no peers. If this node has blobs in it, the result must be compared in its place.
   */
  readonly divide?: () => Part[];
}

const DISTANT: Comparison = {
  peers: [],
  owners: new Set(),
  isOwner: false,
  isPreferred: false,
  isUneven: false,
  maybeSurplus: true,
};

/**
 * Shorter stretches are divided at once. That saves requests, and leaves small clusters with hardly any distant parts.
 */
const DISTANT_MIN_SEGMENTS = 48;

/** A distant part is divided into at most so many: shorter distant parts, and finally its segments. */
const DISTANT_PIECES_COUNT = 16;

/** Up to this many nodes, thousands of segments have the same few orders, so their comparisons are shared. */
const SHARING_MAX_NODES = 7;

interface NamedComparison {
  readonly comparison: Comparison;
  readonly text: string;
}

/**
 * Divides all keys into parts, by merging adjacent ranges with the same nodes to compare with.
 *
 * Working out a comparison takes the whole preference list, and the ring has more segments with every node, so doing it
 * for all segments would take quadratic time. But in a large cluster, a node owns few of them. Each long stretch
 * between those becomes one distant part, whose comparisons are left open. No replica is overlooked there: every pass
 * takes this node's digest of each part, and divides a distant part that is not empty.
 */
export class Division {
  readonly view: ClusterView;
  readonly parts: Part[] = [];
  /** The least number of failure domains among this node and the owners that get the uploads of a part. */
  spread: number;
  private readonly segments: readonly Segment[];
  private readonly isDistant: readonly boolean[];
  private readonly comparisons = new Map<string, NamedComparison>();
  private next = 0;
  /** The last part's comparison as text: nodes in another order may need the same one. */
  private last = "";

  constructor(view: ClusterView) {
    this.view = view;
    this.spread = view.nodes.length;
    this.segments = view.repairSegments();
    this.isDistant = findDistantSegments(this.segments, view);
  }

  /** Adds about `count` segments, and the distant parts between them. Returns whether `parts` is complete. */
  advance(count: number): boolean {
    let addedCount = 0;
    while (addedCount < count && this.next < this.segments.length) {
      let end = this.next + 1;
      while (this.isDistant[this.next] && this.isDistant[end]) end++;
      const stretch = this.segments.slice(this.next, end);
      if (stretch.length >= DISTANT_MIN_SEGMENTS) {
        this.parts.push(this.distantPart(stretch));
        this.last = "";
      } else {
        for (const segment of stretch) this.add(segment);
        addedCount += stretch.length;
      }
      this.next = end;
    }
    return this.next >= this.segments.length;
  }

  private distantPart(stretch: readonly Segment[]): Part {
    return { ...DISTANT, range: rangeOf(stretch), divide: () => this.divide(stretch) };
  }

  private divide(stretch: readonly Segment[]): Part[] {
    if (stretch.length <= DISTANT_PIECES_COUNT) {
      return stretch.map((segment) => ({ ...this.comparisonFor(segment.order).comparison, range: rangeOf([segment]) }));
    }
    const pieceLength = Math.max(DISTANT_PIECES_COUNT, Math.ceil(stretch.length / DISTANT_PIECES_COUNT));
    return inParts(stretch, pieceLength).map((piece) => this.distantPart(piece));
  }

  private add(segment: Segment): void {
    const { comparison, text } = this.comparisonFor(segment.order);
    // The first segment wraps around. Its lower range comes last, beside the next segment.
    for (const range of rangesOf(segment.from, segment.to).reverse()) {
      const before = this.parts.at(-1);
      if (before && text === this.last && before.range.to === range.from) {
        this.parts[this.parts.length - 1] = { ...before, range: { from: before.range.from, to: range.to } };
      } else this.parts.push({ ...comparison, range });
      this.last = text;
    }
  }

  private comparisonFor(order: readonly string[]): NamedComparison {
    if (order.length > SHARING_MAX_NODES) return this.newComparison(order);
    const id = order.join();
    const found = this.comparisons.get(id) ?? this.newComparison(order);
    this.comparisons.set(id, found);
    return found;
  }

  private newComparison(order: readonly string[]): NamedComparison {
    const nodes = order.map((uuid) => this.view.node(uuid)).filter((node) => node !== undefined);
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
    return { comparison, text: [isOwner, isPreferred, isUneven, maybeSurplus, ...named].join(" ") };
  }
}

/** The segments must be adjacent, and must not wrap around. */
function rangeOf(stretch: readonly Segment[]): KeyRange {
  const first = stretch[0] as Segment;
  const last = stretch.at(-1) as Segment;
  return rangesOf(first.from, last.to)[0] as KeyRange;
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
