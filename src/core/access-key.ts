import { createHmac } from "node:crypto";
import { messageOf } from "./errors.ts";
import { PURPOSES, type Rights, rightsOnlyFor } from "./grants.ts";

export const RIGHTS = ["read", "write", "admin"] as const;

/** `write` includes `read`, and `admin` includes both. */
export type Right = (typeof RIGHTS)[number];

export interface AccessKey extends Rights {
  /** The access key id of S3 clients, and the user name of basic authentication. */
  readonly name: string;
  /** The secret key, which is also accepted as a bearer token. */
  readonly secret: string;
  /** When a stored key stops working. */
  readonly endsMs?: number | undefined;
  /** The names of the policies that are attached to a stored key. */
  readonly policies?: readonly string[] | undefined;
  readonly isDisabled?: true | undefined;
  /** Made by `mc admin`. Scripts give several users one password, so it is no bearer token. */
  readonly isUser?: true | undefined;
  readonly account?: ServiceAccount | undefined;
  /**
   * Only for a web identity: the claims that its policies referred to when it logged in. Empty if the token lacked one.
   */
  readonly claims?: Readonly<Record<string, string>> | undefined;
}

/** What makes an access key a service account. It has the permissions of its parent, as long as that is valid. */
export interface ServiceAccount {
  readonly parent: string;
  /** The parent's id; in a backup, its creation time. Empty for a key of CASK_ACCESS_KEYS. */
  readonly parentId: string;
  /** If there is one, both it and the parent must allow a request. */
  readonly policy?: string | undefined;
  readonly label?: string | undefined;
  readonly description?: string | undefined;
}

/** Requests without credentials have the rights of the key with this name. */
export const ANONYMOUS = "anonymous";

export const SECRET_MIN_CHARS = 8;

/**
 * Parses `NAME:SECRET:RIGHT` or `NAME:SECRET:RIGHT:BUCKET`, separated by commas, spaces or line ends.
 * `@blobs` or `@metrics` may stand in place of the bucket.
 * A comment begins with a `#` that follows a space or begins a line. Errors never have a secret.
 */
export function readAccessKeys(text: string, checkBucket: (name: string) => void = () => undefined): AccessKey[] {
  const keys: AccessKey[] = [];
  const lines = text.split("\n");
  for (const [i, line] of lines.entries()) {
    for (const entry of line.replace(/(^|\s)#.*/s, "").match(/[^\s,]+/g) ?? []) {
      try {
        const key = readAccessKey(entry);
        for (const bucket of key.buckets ?? []) checkBucket(bucket);
        checkUnique(key, keys);
        keys.push(key);
      } catch (error) {
        const place = lines.length > 1 ? `line ${i + 1}` : `entry ${keys.length + 1}`;
        throw new Error(`${place}${nameIn(entry)}: ${messageOf(error)}`);
      }
    }
  }
  return keys;
}

/** An entry without a name begins with its secret, which must not be shown. */
function nameIn(entry: string): string {
  const [, name, second = ""] = /^([\w.-]+):([^:]*):/.exec(entry) ?? [];
  return name === undefined || rightOf(second) ? "" : `, key ${name}`;
}

function rightOf(text: string): Right | undefined {
  return RIGHTS.find((each) => each === text.toLowerCase());
}

function checkUnique({ name, secret }: AccessKey, others: readonly AccessKey[]): void {
  if (others.some((other) => other.name === name)) throw new Error("expected unique names");
  // Whoever knows a shared secret could use both keys, and as a bearer token it would be ambiguous.
  const same = others.find((other) => other.secret === secret);
  if (same) throw new Error(`expected a secret that differs from that of ${same.name}`);
}

/** The digest of a node without access keys. */
export const NO_KEYS = "-";

/**
 * Allows nodes to compare their keys. It has two characters, because gossip metadata are limited:
 * of 4,096 different lists, one looks equal.
 */
export function digestKeys(keys: readonly AccessKey[], clusterSecret: string): string {
  if (keys.length === 0) return NO_KEYS;
  const entries = keys.map(({ name, secret, right, buckets, only }) =>
    JSON.stringify([name, secret, right, only ? `@${only}` : buckets?.join()]),
  );
  return createHmac("sha256", clusterSecret).update(entries.sort().join()).digest("base64url").slice(0, 2);
}

function readAccessKey(entry: string): AccessKey {
  const [name = "", secret = "", right = "", bucket, ...more] = entry.split(":");
  const known = rightOf(right);
  const isSecret = name === ANONYMOUS ? secret === "" : secret.length >= SECRET_MIN_CHARS;
  if (/^[\w.-]+$/.test(name) && isSecret && known && more.length === 0) {
    return { name, secret, ...configuredRights(name, known, bucket) };
  }
  throw new Error(
    `expected NAME:SECRET:RIGHT or NAME:SECRET:RIGHT:BUCKET, separated by commas. RIGHT is ${RIGHTS.join(", ")}; ` +
      `a secret has at least ${SECRET_MIN_CHARS} characters, and none for the name ${ANONYMOUS}`,
  );
}

function configuredRights(name: string, right: Right, bucket: string | undefined): Rights {
  if (!bucket?.startsWith("@")) return { right, buckets: bucket === undefined ? null : [bucket] };
  const only = PURPOSES.find((each) => bucket === `@${each}`);
  if (!only) throw new Error("expected a bucket, @blobs or @metrics after the right");
  if (only === "metrics" && name === ANONYMOUS) {
    throw new Error("to show the metrics without an access key, set CASK_PUBLIC_METRICS instead");
  }
  return rightsOnlyFor(only, right);
}

/** Whether the key lets anonymous clients read and write everything. */
export function opensEverything({ name, right, buckets }: AccessKey): boolean {
  return name === ANONYMOUS && right !== "read" && buckets === null;
}

/** Whether the key may operate the cluster. */
export function administersAll({ name, right, buckets, account }: Omit<AccessKey, "secret">): boolean {
  return right === "admin" && buckets === null && name !== ANONYMOUS && account?.policy === undefined;
}
