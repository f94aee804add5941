import { CaskError } from "../../core/errors.ts";
import { after } from "./store/lists.ts";

export const OBJECT_KEY_MAX_BYTES = 1_024;

/** Sorts after every valid object key. */
const BEHIND_ALL = "\u{10ffff}".repeat(OBJECT_KEY_MAX_BYTES / 4 + 1);

/** XML can't express these, so listings would be unreadable. `\r` is allowed: macOS makes files named `Icon\r`. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: these are rejected
const CONTROL_CHARACTERS = /[\u0000-\u0008\u000b\u000c\u000e-\u001f\ufffe\uffff]/;

/** Throws BAD_REQUEST for an invalid object key. Keys are never used as paths on this node. */
export function checkObjectKey(name: string): void {
  const problem = problemOf(name);
  if (problem) throw new CaskError("BAD_REQUEST", `the object key ${problem}`);
}

function problemOf(name: string): string | null {
  if (name === "") return "is missing";
  if (Buffer.byteLength(name) > OBJECT_KEY_MAX_BYTES) return `is longer than ${OBJECT_KEY_MAX_BYTES} bytes`;
  if (CONTROL_CHARACTERS.test(name)) return "contains control characters";
  return isInBucket(name) ? null : "leaves its bucket or names no object in it: check its dots and slashes";
}

/** Whether the key, read as a relative path, stays inside the folder that a client syncs the bucket to. */
function isInBucket(name: string): boolean {
  let depth = 0;
  for (const part of name.split("/")) {
    if (part === "..") depth--;
    else if (part !== "" && part !== ".") depth++;
    if (depth < 0) return false;
  }
  return depth > 0;
}

/**
 * Returns where a listing continues after the key `last`. If that is or lies under a common prefix, all keys with that
 * prefix are skipped. A key that equals `prefix` is an ordinary object.
 */
export function keyAfter(last: string, prefix: string, delimiter: string): string {
  if (last === "") return "";
  const at = delimiter === "" || !last.startsWith(prefix) ? -1 : last.indexOf(delimiter, prefix.length);
  return at < 0 ? `${last}\0` : (after(last.slice(0, at + delimiter.length)) ?? BEHIND_ALL);
}

/**
 * Like `keyAfter`, for listings with short pages. Such a page may end inside a common prefix that it has not listed.
 * Its position then ends with a zero byte, which no object key has, and the rest of that prefix is not skipped.
 */
export function resumeAfter(position: string, prefix: string, delimiter: string): string {
  return position.endsWith("\0") ? position : keyAfter(position, prefix, delimiter);
}

/** The options that restrict a listing of the past to one object key. */
export function onlyKey(name: string): { readonly prefix: string; readonly end: string } {
  return { prefix: name, end: `${name}\0` };
}
