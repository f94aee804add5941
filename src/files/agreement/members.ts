import type { ClusterView } from "../../cluster/cluster-view.ts";
import type { SharedRun } from "../../core/async/shared-run.ts";
import type { Vector } from "../../peer/directory-protocol.ts";

/** What this node knows about another one. */
export interface Member {
  /** Changes that it had when it last responded. */
  seen: Vector;
  /** It is no witness for the absence of a name. */
  lacksNames: boolean;
  /** It did not fetch the last changes in time, so the next ones don't wait for it. */
  isLate: boolean;
  /** Lets it fetch the changes of this node. */
  readonly announce: SharedRun<void>;
  readonly fetch: SharedRun<void>;
}

/** An acknowledged change is on `leastReplicas` nodes. If fewer are known, members are missing. */
export function hasMetOthers({ joined, nodes, leastReplicas }: ClusterView): boolean {
  return joined && nodes.length >= leastReplicas;
}

/** More than half of the members. */
export function majorityOf(members: readonly unknown[]): number {
  return Math.floor(members.length / 2) + 1;
}
