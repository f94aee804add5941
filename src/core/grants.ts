import { CaskError } from "./errors.ts";

/** Each permission includes those before it. `add` reads and creates objects, but never replaces or deletes one. */
export const GRANTED_RIGHTS = ["read", "add", "write", "admin"] as const;
export type GrantedRight = (typeof GRANTED_RIGHTS)[number];

/** A right for the objects whose keys begin with a prefix. */
export interface Grant {
  /** Null: all buckets. */
  readonly bucket: string | null;
  /** A folder with its last slash, or "" for the whole bucket. */
  readonly prefix: string;
  readonly right: GrantedRight;
}

/** What an access key can be limited to, in place of buckets. */
export const PURPOSES = ["blobs", "metrics"] as const;
export type Purpose = (typeof PURPOSES)[number];

/** What an access key may do. */
export interface Rights {
  readonly right: Exclude<GrantedRight, "add">;
  /** Null: all buckets. */
  readonly buckets: readonly string[] | null;
  /** Rights that the two fields above can't express. `buckets` is empty then. Only stored keys have them. */
  readonly grants?: readonly Grant[] | undefined;
  /** The key is for nothing else. `buckets` is empty then, so code that ignores this field allows nothing. */
  readonly only?: Purpose | undefined;
}

/** In place of a name: a right for any prefix is enough, because the handler checks each name. */
export const ANY_PREFIX = Symbol("any prefix");

/** An object, or ANY_PREFIX. Undefined: the whole bucket. */
export type Scope = string | typeof ANY_PREFIX | undefined;

export function grantsOf({ right, buckets, grants }: Rights): readonly Grant[] {
  return grants ?? (buckets ?? [null]).map((bucket) => ({ bucket, prefix: "", right }));
}

/**
 * Whether an object key lies within a prefix. A key with a `..` segment never does, because a program that copies the
 * bucket into a folder would write `uploads/../x` outside of `uploads/`.
 */
export function isBelow(prefix: string, name: string): boolean {
  return name.startsWith(prefix) && !hasDotDotSegment(name);
}

export function hasDotDotSegment(name: string): boolean {
  return /(^|[/\\])\.\.([/\\]|$)/.test(name);
}

/** Parses `*`, `BUCKET` or `BUCKET/PREFIX/`, each with an optional `:RIGHT`. Throws BAD_REQUEST. */
export function readGrant(text: string, usual: GrantedRight): Grant {
  const [, bucket, prefix = "", named = usual] = /^([^/:]+)(?:\/(.*\/)?)?(?::(\w+))?$/s.exec(text) ?? [];
  const right = GRANTED_RIGHTS.find((each) => each === named);
  if (bucket !== undefined && right && isBelow("", prefix) && (bucket !== "*" || prefix === "")) {
    return { bucket: bucket === "*" ? null : bucket, prefix, right };
  }
  throw new CaskError(
    "BAD_REQUEST",
    `buckets: expected *, BUCKET or BUCKET/PREFIX/ with the last slash, optionally followed by :${GRANTED_RIGHTS.join(", :")}; got ${text.slice(0, 100)}`,
  );
}

/** The reverse of `readGrant`, without the right. */
export function placeOf({ bucket, prefix }: Grant): string {
  return (bucket ?? "*") + (prefix && `/${prefix}`);
}

/** Uses `grants` only for what a right and a list of buckets can't express. */
export function rightsFrom(grants: readonly Grant[]): Rights {
  const right = grants[0]?.right ?? "read";
  if (right === "add" || grants.some((grant) => grant.prefix !== "" || grant.right !== right)) {
    return { right: "read", buckets: [], grants };
  }
  const coversAllBuckets = grants.length === 1 && grants[0]?.bucket === null;
  return { right, buckets: coversAllBuckets ? null : grants.map(({ bucket }) => bucket ?? "*") };
}

/** The rights of a key for blobs or metrics only. Throws BAD_REQUEST for a right that means nothing there. */
export function rightsOnlyFor(only: Purpose, right: GrantedRight): Rights {
  if (right === "read" || (right === "write" && only === "blobs")) return { right, buckets: [], only };
  const expected = only === "blobs" ? "read or write" : "read";
  throw new CaskError("BAD_REQUEST", `right: expected ${expected} in a key for ${only} only`);
}

/** For lists of keys: each right, and where it applies. */
export function placesByRight(key: Rights): [right: GrantedRight, places: string[]][] {
  if (key.only) return [[key.right, [`${key.only} only`]]];
  return [...Map.groupBy(grantsOf(key), ({ right }) => right)].map(([right, grants]) => [right, grants.map(placeOf)]);
}
