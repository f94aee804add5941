import type { ClusterView, ViewNode } from "../../cluster/cluster-view.ts";
import { CaskError, messageOf } from "../../core/errors.ts";
import { majorityOf } from "./members.ts";
import type { Replication } from "./replication.ts";

const FETCH_TIMEOUT_MS = 10_000;

interface Parts {
  readonly replication: Pick<Replication, "fetchInTime">;
  readonly view: () => ClusterView;
}

/**
 * For a change that was made while too few nodes responded, and then reached enough of them. These may
 * have an earlier change that wins, because a clock was wrong. Returns false if that can't be known.
 */
export async function fetchEarlierChanges(
  { replication, view }: Parts,
  confirmed: readonly ViewNode[],
): Promise<boolean> {
  // With a lower quorum, two changes may have no node in common, and only clocks order them.
  if (view().writeQuorum < majorityOf(view().nodes)) return false;
  try {
    await Promise.all(confirmed.map((node) => replication.fetchInTime(node, FETCH_TIMEOUT_MS)));
    return true;
  } catch (error) {
    throw new CaskError("DONT_KNOW", `this node lacks changes of the others, try again: ${messageOf(error)}`, error);
  }
}
