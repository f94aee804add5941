/** What the searches for lost objects and lost blobs share. */

import type { Key } from "../../core/key.ts";
import { HAS_KEYS_MAX_COUNT } from "../../core/limits.ts";
import type { ClusterView, ViewNode } from "../cluster/cluster-view.ts";

/** The pause between searches, as a multiple of the last one's duration: `soon` after a sign of loss, else `always`. */
const PAUSE_FACTOR = { soon: 20, always: 1_000 };
const PAUSE_MIN_MS = { soon: 1_000, always: 600_000 };
const PAUSE_MAX_MS = 86_400_000;

/** `lost`: every member says that it has no replica. `unavailable`: a member that did not say so may have one. */
export type Lack = "lost" | "unavailable";

export function pauseMsAfter(tookMs: number, when: "soon" | "always"): number {
  return Math.min(PAUSE_MAX_MS, Math.max(PAUSE_MIN_MS[when], PAUSE_FACTOR[when] * tookMs));
}

/** Changes when a node or a disk comes or goes, which is a reason to search. */
export function membersState({ nodes, joined }: ClusterView): string {
  return JSON.stringify([
    joined,
    nodes.map(({ uuid, live, knownStore, unaware }) => [uuid, live, knownStore, unaware]),
  ]);
}

/**
 * Returns the keys of which no member reports a replica. One that moves between two answers is missed, so ask twice.
 */
export async function findLacks(view: ClusterView, keys: readonly Key[], signal: AbortSignal): Promise<Map<Key, Lack>> {
  const { nodes, ownNode, joined } = view;
  const lacks = new Map<Key, Lack>(keys.map((key) => [key, joined ? "lost" : "unavailable"]));
  for (const node of [ownNode, ...nodes.filter((each) => each !== ownNode)]) await askNode(node, lacks, signal);
  return lacks;
}

/** Removes the keys that the node has, and marks those that it may have. */
export async function askNode({ peer, live }: ViewNode, lacks: Map<Key, Lack>, signal: AbortSignal): Promise<void> {
  const open = [...lacks.keys()];
  for (let at = 0; at < open.length; at += HAS_KEYS_MAX_COUNT) {
    const keys = open.slice(at, at + HAS_KEYS_MAX_COUNT);
    const statuses = live ? await peer.has(keys, signal).catch(() => []) : [];
    signal.throwIfAborted();
    for (const [i, key] of keys.entries()) {
      const status = statuses[i];
      if (status?.state === "present") lacks.delete(key);
      else if (status?.state !== "absent" && !status?.lacking) lacks.set(key, "unavailable");
    }
  }
}
