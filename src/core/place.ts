/** What an operator names to erase it: a blob, one object key, or all keys under a prefix. */

import { hash } from "node:crypto";
import { checkBucket } from "./bucket-name.ts";
import { CaskError } from "./errors.ts";
import { exportedKeyIn, type Key } from "./key.ts";

/** A `name` that is empty or ends with a slash is a prefix. Any other is exactly one object key. */
export interface ObjectPlace {
  readonly bucket: string;
  readonly name: string;
}

export type Place = { readonly blob: Key } | ObjectPlace;

/** Reads a hash, `BUCKET/KEY`, `BUCKET/PREFIX/` or `BUCKET`. Throws BAD_KEY or BAD_REQUEST. */
export function parsePlace(text: string): Place {
  const blob = blobHashIn(text);
  if (blob) return { blob };
  const [bucket = "", ...name] = text.split("/");
  checkBucket(bucket);
  return { bucket, name: name.join("/") };
}

/**
 * Reads a hash in either case, and with white space around it. It needs its `sha1:`, because 40 hexadecimal digits are
 * also a valid bucket name. Throws BAD_KEY if the rest is malformed.
 */
export function blobHashIn(text: string): Key | null {
  if (!/^\s*sha1:/i.test(text)) return null;
  const hash = exportedKeyIn(text);
  if (hash) return hash;
  throw new CaskError("BAD_KEY", `${text} is not a hash: expected sha1: and 40 hexadecimal digits`);
}

/**
 * Like `parsePlace`, for an erasure about which nobody is asked. It refuses `BUCKET/`, because that is what a script's
 * "docs/$KEY" becomes if the variable is empty.
 */
export function parseUnaskedPlace(text: string): Place {
  const place = parsePlace(text);
  if ("blob" in place || text !== `${place.bucket}/`) return place;
  const advice = `To erase the whole bucket without a question, write ${place.bucket} without the slash`;
  throw new CaskError("BAD_REQUEST", `nothing was erased, because ${text} names no object key. ${advice}`);
}

export function formatPlace(place: Place): string {
  return "blob" in place ? place.blob : `${place.bucket}/${place.name}`;
}

/** Identifies the result of `formatPlace` to those who know it, and shows nobody else an object key. */
export function digestOfPlace(formatted: string): string {
  return hash("sha256", formatted).slice(0, 16);
}

export function isPrefix({ name }: ObjectPlace): boolean {
  return name === "" || name.endsWith("/");
}

/** Says what the operator may have meant by a place in which nothing was found. */
export function hintForEmpty(place: Place): string | null {
  if ("blob" in place) return null;
  if (!isPrefix(place)) return "a prefix ends with a slash";
  const hash = place.name === "" ? exportedKeyIn(place.bucket) : null;
  return hash && `did you mean ${hash}?`;
}

export function containsObject(place: ObjectPlace, object: ObjectPlace): boolean {
  if (object.bucket !== place.bucket) return false;
  return isPrefix(place) ? object.name.startsWith(place.name) : object.name === place.name;
}

/** Returns every place that contains an object: its bucket, each of its prefixes, and its key. */
export function placesAround({ bucket, name }: ObjectPlace): ObjectPlace[] {
  const prefixes = [...name.matchAll(/\//g)].map(({ index }) => name.slice(0, index + 1));
  return [...new Set(["", ...prefixes, name])].map((each) => ({ bucket, name: each }));
}
