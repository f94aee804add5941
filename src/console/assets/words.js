import { formatCount } from "../../core/format.ts";

/** @param {number} count */
export function formatFiles(count) {
  return formatCount(count, "object");
}

/** Returns the key of a single object, or the number of several. @param {{ name: string }[]} files */
export function namesOf(files) {
  return files.length === 1 && files[0] ? files[0].name : formatFiles(files.length);
}
