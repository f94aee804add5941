import { NO_KEYS } from "../../core/access-key.ts";
import type { Member } from "./membership.ts";

/**
 * What a node without access keys announces in place of NO_KEYS while it knows a member that has some. A new node that
 * meets only this one must close too, because it gets the metadata from here. No digest has this character.
 */
const KEYS_ELSEWHERE = "!";

export interface KeyComparison {
  /** Why this node must not serve clients, or null. */
  readonly closedBecause: string | null;
  /** Members with other access keys, a line each. */
  readonly differing: readonly string[];
}

/**
 * Compares the access keys of this node with those of all members, including stopped ones. A node without keys would
 * open the whole cluster to everybody, so it closes if any member has some. `own`: the digests of this node's keys, one
 * for each cluster secret. Members without a digest are Go nodes or unmet.
 */
export function compareKeys(own: readonly string[], members: readonly Member[]): KeyComparison {
  const others = members.filter(({ nodeInfo }) => nodeInfo.access_keys !== "");
  if (own.includes(NO_KEYS)) {
    if (others.every(({ nodeInfo }) => nodeInfo.access_keys === NO_KEYS)) return { closedBecause: null, differing: [] };
    const urls = others.filter(hasKeys).map(({ nodeInfo }) => nodeInfo.base_url);
    const problem = `this node has no access keys, but ${urls.join(", ") || "other nodes"} have some`;
    return { closedBecause: `${problem}: set CASK_ACCESS_KEYS as on these nodes, and restart this one`, differing: [] };
  }
  const differing = others.filter(({ nodeInfo }) => own.length > 0 && !own.includes(nodeInfo.access_keys));
  return { closedBecause: null, differing: differing.map(lineAbout) };
}

/** What this node announces about its access keys. `own`: their digest. */
export function announcedKeys(own: string, members: readonly Member[]): string {
  return own === NO_KEYS && members.some(hasKeys) ? KEYS_ELSEWHERE : own;
}

function hasKeys({ nodeInfo }: Member): boolean {
  return !["", NO_KEYS, KEYS_ELSEWHERE].includes(nodeInfo.access_keys);
}

function lineAbout(member: Member): string {
  const { base_url: url, access_keys: keys } = member.nodeInfo;
  const advice = "set the same CASK_ACCESS_KEYS on all nodes";
  if (keys === KEYS_ELSEWHERE) return `${url} has no access keys, so it serves no clients: ${advice}`;
  if (keys === NO_KEYS)
    return `${url} has no access keys, so everybody may be able to use all objects there: ${advice}`;
  return `${url} has different access keys from this node: ${advice}, and the same root password and cluster secret`;
}
