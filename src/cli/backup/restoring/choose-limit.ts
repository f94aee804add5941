import type { ClusterLists } from "../cluster-lists.ts";
import type { FoundSnapshot } from "../snapshots/find-snapshot.ts";
import { readLaterState } from "../snapshots/later-state.ts";
import { AccessLimit } from "./access-limit.ts";
import { ROLLBACK_OPTION } from "./restore-options.ts";
import type { RestoreRun } from "./restore-run.ts";

export interface LimitQuestion {
  readonly found: FoundSnapshot<unknown>;
  readonly lists: ClusterLists;
}

/** Returns the access that the restore of a state must not exceed, or undefined if it may bring back all of it. */
export async function chooseLimit(run: RestoreRun, question: LimitQuestion): Promise<AccessLimit | undefined> {
  const { cask, target, rollbackAccess } = run.options;
  if (rollbackAccess) return undefined;

  const later = await readLaterState({ cask, target }, question.found, (lines) => question.lists.copy(lines));
  if (later.state === "none") return undefined;
  if (later.state === "read") return AccessLimit.of(later.lines, later.options);
  const text =
    `the newest saved state can't be read, and may have taken access away: ${later.damage}. ` +
    `So no access key, policy or public access returns; ${ROLLBACK_OPTION} restores them`;
  // If the restore has already fallen back from this damage, that is one problem and not two.
  if (run.counts.problems > 0) run.note(text);
  else run.addProblem(text);
  return AccessLimit.unknown();
}
