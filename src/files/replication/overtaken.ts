import type { ClusterView, ViewNode } from "../../cluster/cluster-view.ts";
import { CaskError, messageOf } from "../../core/errors.ts";
import type { Directory } from "../directory/directory.ts";
import { majorityOf, type Replication } from "./replication.ts";

const FETCH_TIMEOUT_MS = 10_000;

interface Parts {
  readonly directory: Pick<Directory, "table" | "clock">;
  readonly replication: Pick<Replication, "fetchInTime">;
  readonly view: () => ClusterView;
}

/** A change that was made while too few nodes responded, and then reached enough of them. */
interface BlindChange {
  readonly confirmed: readonly ViewNode[];
  /** Too few clocks were known, so it has the time of this node. */
  readonly hasOwnTime: boolean;
}

/**
 * The nodes that confirmed a change may have an earlier one that wins, because a clock was wrong. Returns
 * false if that can't be known. Rejects with DONT_KNOW if they are silent, or disagree with its time.
 */
export async function fetchEarlierChanges(
  { directory, replication, view }: Parts,
  { confirmed, hasOwnTime }: BlindChange,
): Promise<boolean> {
  // With a lower quorum, two changes may have no node in common, and only clocks order them.
  if (view().writeQuorum < majorityOf(view().nodes)) return false;
  try {
    await Promise.all(confirmed.map((node) => replication.fetchInTime(node, FETCH_TIMEOUT_MS)));
  } catch (error) {
    throw new CaskError("DONT_KNOW", `this node lacks changes of the others, try again: ${messageOf(error)}`, error);
  }
  if (!hasOwnTime || confirmed.every(({ uuid }) => directory.clock.agreesWith(uuid))) return true;
  throw new CaskError("DONT_KNOW", "the change has the time of this node, whose clock differs from others: try again");
}

/** Rejects with DONT_KNOW if an upload loses against one of `fetchEarlierChanges`: no time proves that it was later. */
export async function assertNotOvertaken(parts: Parts, id: string, change: BlindChange): Promise<void> {
  if (!(await fetchEarlierChanges(parts, change))) return;
  const { directory } = parts;
  const version = directory.table.version(id);
  if (version?.state !== "gone") return;
  if (directory.table.lastShownMs(version.bucket, version.name) <= (version.details.shownMs ?? 0)) return;
  throw new CaskError(
    "DONT_KNOW",
    "another change of this name won, which this node did not know: upload the file again",
  );
}
