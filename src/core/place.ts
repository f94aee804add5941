/** What an operator names to erase it: a blob, one object key, or all keys under a prefix. */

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

/** Like `exportedKeyIn`, but throws BAD_KEY if the text is meant as a hash, and is malformed. */
export function blobHashIn(text: string): Key | null {
  const hash = exportedKeyIn(text);
  if (hash || !/^\s*sha1:/i.test(text)) return hash;
  throw new CaskError("BAD_KEY", `${text} is not a hash: expected sha1: and 40 hexadecimal digits`);
}

export function formatPlace(place: Place): string {
  return "blob" in place ? place.blob : `${place.bucket}/${place.name}`;
}

export function isPrefix({ name }: ObjectPlace): boolean {
  return name === "" || name.endsWith("/");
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
