import { CaskError } from "../../../core/errors.ts";

/** Names the state that a restore has used. */
export interface RestoredState {
  readonly snapshot: string;
  /** The time of the last change file that was applied to the snapshot, if any was. */
  readonly changes_until?: string | undefined;
}

export function describeState({ snapshot, changes_until }: RestoredState): string {
  return changes_until ? `${snapshot} with the changes until ${changes_until}` : snapshot;
}

/** The error for an object or a prefix that the state does not have. */
export function notInState(state: RestoredState, path: string, isExact = false): CaskError {
  const what = isExact ? "object" : "objects that begin with";
  const advice = state.changes_until ? "; to undo a deletion, give --at a time before it" : "";
  return new CaskError("NOT_FOUND", `${describeState(state)} has no ${what} ${path}${advice}`);
}
