import type { Key } from "../../core/key.ts";

/** `points`: the node's number of virtual nodes on the ring, which is its weight. */
export interface PlacedNode {
  readonly uuid: string;
  readonly points: number;
  /** Rack, room or site. */
  readonly zone?: string | undefined;
}

/** The keys from `from` to `to` (exclusive) share this order. Wraps around if `from` >= `to`. */
export interface Segment {
  readonly from: string;
  readonly to: string;
  readonly order: readonly string[];
  /**
   * Only on the ring: the nodes that have a point at `to`, which is nearly always one. Before zones are applied,
   * `order` consists of these, then those of the next segment, and so on.
   */
  readonly nodesAtEnd?: readonly string[];
}

/** A pure function of the key and the list of nodes. */
export interface Placement {
  /** Returns the preference list of the key: the UUIDs of all nodes. */
  order(key: Key): readonly string[];
  segments(): readonly Segment[];
}
