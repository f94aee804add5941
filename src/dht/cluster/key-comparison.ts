import { type AccessKey, ANONYMOUS, digestKeys, NO_KEYS, opensEverything } from "../../core/access-key.ts";
import type { Member } from "./membership.ts";

/**
 * What a node without access keys announces in place of NO_KEYS once it has closed. A new node that meets only this one
 * must close too, because it gets the metadata from here. No digest has this character.
 */
const KEYS_ELSEWHERE = "!";

/**
 * What a node announces if its keys open everything to everybody. A digest can't show that, because it is so short that
 * keys which protect something may have the same one.
 */
export const OPEN_KEYS = "*";

export interface KeyComparison {
  /** Why this node must not serve clients, or null. */
  readonly closedBecause: string | null;
  /** Members with other access keys, a line each. */
  readonly differing: readonly string[];
}

export interface KeyContext {
  /** See `KnownCluster.needsKeys`. */
  readonly needsKeys?: boolean;
}

/**
 * The digests of this node's keys, one for each cluster secret. A node without a secret has none, unless it has no keys
 * either: it may still hold the data of a cluster that had some.
 */
export function ownDigestsOf(keys: readonly AccessKey[], secrets: readonly string[]): string[] {
  if (keys.length === 0) return [NO_KEYS];
  const digests = secrets.map((secret) => digestKeys(keys, secret));
  // Members of version 0.11 announce the digest of open keys too.
  return keys.every(opensEverything) ? [OPEN_KEYS, ...digests] : digests;
}

/**
 * Compares the access keys of this node with those of all members, including stopped ones. A node without keys would
 * open the whole cluster to everybody, so it closes if any member protects it, or ever has. `own`: see `ownDigestsOf`.
 * Members without a digest are Go nodes or unmet.
 */
export function compareKeys(
  own: readonly string[],
  members: readonly Member[],
  { needsKeys = false }: KeyContext = {},
): KeyComparison {
  const others = members.filter(({ nodeInfo }) => nodeInfo.access_keys !== "");
  if (own.includes(NO_KEYS)) {
    const protecting = others.filter(({ nodeInfo }) => ![NO_KEYS, OPEN_KEYS].includes(nodeInfo.access_keys));
    const isClosed = needsKeys || protecting.length > 0;
    return { closedBecause: isClosed ? reasonToClose(protecting) : null, differing: [] };
  }
  const differing = others.filter(({ nodeInfo }) => own.length > 0 && !own.includes(nodeInfo.access_keys));
  return { closedBecause: null, differing: differing.map(lineAbout) };
}

/** What this node announces about its access keys. `own`: their digest. */
export function announcedKeys(own: string, members: readonly Member[], context: KeyContext = {}): string {
  const isClosed = own === NO_KEYS && compareKeys([own], members, context).closedBecause !== null;
  return isClosed ? KEYS_ELSEWHERE : own;
}

function reasonToClose(protecting: readonly Member[]): string {
  const withKeys = protecting.filter(({ nodeInfo }) => nodeInfo.access_keys !== KEYS_ELSEWHERE);
  const urls = withKeys.map(({ nodeInfo }) => nodeInfo.base_url).join(", ");
  if (urls !== "") {
    return `this node has no access keys, but ${urls} have some: set CASK_ACCESS_KEYS as on these nodes, and restart this one`;
  }
  return (
    "this node has no access keys, but other nodes have some, or had: set CASK_ACCESS_KEYS, and restart this one. " +
    `To open it to everybody, set CASK_ACCESS_KEYS=${ANONYMOUS}::write`
  );
}

function lineAbout(member: Member): string {
  const { base_url: url, access_keys: keys } = member.nodeInfo;
  const advice = "set the same CASK_ACCESS_KEYS on all nodes";
  if (keys === KEYS_ELSEWHERE) return `${url} has no access keys, so it serves no clients: ${advice}`;
  if (keys === NO_KEYS)
    return `${url} has no access keys, so everybody may be able to use all objects there: ${advice}`;
  return `${url} has different access keys from this node: ${advice}, and the same root password and cluster secret`;
}
