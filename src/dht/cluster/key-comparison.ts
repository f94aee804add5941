import { NO_KEYS } from "../../core/access-key.ts";
import type { Member } from "./membership.ts";

export interface KeyComparison {
  /** Why this node must not serve clients, or null. */
  readonly closedBecause: string | null;
  /** Members with other access keys, a line each. */
  readonly differing: readonly string[];
}

/**
 * Compares the access keys of this node with those of all members. A node without keys would open
 * the whole cluster to everybody. It closes if at least as many nodes have keys as have none, so
 * the last nodes keep serving while keys are introduced one node after the other. `own`: the
 * digests of this node's keys, one for each cluster secret. Members without a digest are Go nodes or unmet.
 */
export function compareKeys(own: readonly string[], members: readonly Member[]): KeyComparison {
  const others = members.filter(({ nodeInfo }) => nodeInfo.access_keys !== ""); // also while they are stopped
  const withKeys = others.filter(({ nodeInfo }) => nodeInfo.access_keys !== NO_KEYS);
  const urls = withKeys.map(({ nodeInfo }) => nodeInfo.base_url).join(", ");
  const hasNone = own.includes(NO_KEYS);
  if (hasNone && withKeys.length > others.length - withKeys.length) {
    const advice = "set CASK_ACCESS_KEYS as on these nodes, and restart this one";
    return { closedBecause: `this node has no access keys, but ${urls} have some: ${advice}`, differing: [] };
  }
  const differing = others.filter(({ nodeInfo }) => own.length > 0 && !own.includes(nodeInfo.access_keys));
  return { closedBecause: null, differing: differing.map(({ nodeInfo }) => lineAbout(nodeInfo, hasNone)) };
}

function lineAbout({ base_url: url, access_keys: keys }: Member["nodeInfo"], hasNone: boolean): string {
  const advice = "set the same CASK_ACCESS_KEYS on all nodes";
  if (hasNone) return `everybody can use all objects through this node, but ${url} has access keys: ${advice}`;
  if (keys === NO_KEYS)
    return `${url} has no access keys, so everybody may be able to use all objects there: ${advice}`;
  return `${url} has different access keys from this node: ${advice}, and the same root password and cluster secret`;
}
