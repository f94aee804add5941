/** The forms of an object's details page, and the state that each shows. */

import { lockOf, type ObjectVersion } from "../../../model/metadata/object-version.ts";

export const VERSION_ACTIONS = ["hold", "release", "retention", "delete-version"] as const;
export type VersionAction = (typeof VERSION_ACTIONS)[number];

export const OBJECT_ACTIONS = ["public", "private", "copy", "move", "restore", "tags", ...VERSION_ACTIONS] as const;
export type ObjectAction = (typeof OBJECT_ACTIONS)[number];

/**
 * The state for `guardFields`: which version is the current one, and what the form would replace or pass on. `current`
 * is null for a deleted object.
 */
export function shownObject(form: ObjectAction, current: ObjectVersion | null): unknown {
  if (!current) return null;
  const { id, details } = current;
  switch (form) {
    case "tags":
      return [id, details.tags];
    case "hold":
    case "release":
    case "retention":
      return [id, lockOf(current)];
    case "delete-version":
      return [id];
    case "public":
    case "private":
    case "copy":
    case "move":
    case "restore":
      return [id, details.acl];
  }
}
