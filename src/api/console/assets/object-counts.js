import { formatCount } from "../../../core/format.ts";

/** @param {number} count */
export function formatObjects(count) {
  return formatCount(count, "object");
}

/** Returns the key of a single object, or the number of several. @param {{ name: string }[]} objects */
export function namesOf(objects) {
  return objects.length === 1 && objects[0] ? objects[0].name : formatObjects(objects.length);
}
