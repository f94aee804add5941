import { CaskError, messageOf } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import { FIRST_KEY, type KeyRange, keyAfter } from "../../core/key-range.ts";
import type { ClusterView, ViewNode } from "../cluster/cluster-view.ts";

/** The next keys of the cluster, in order. */
export interface KeyPage {
  readonly keys: Key[];
  /** What each node that responded has. Its list may reach beyond `keys`. */
  readonly holdings: readonly { readonly node: ViewNode; readonly keys: readonly Key[] }[];
  readonly isLast: boolean;
  /** A DONT_KNOW, if so many nodes do not respond that an acknowledged blob may be missing. */
  readonly doubt: CaskError | undefined;
}

export interface WalkOptions {
  readonly from?: Key;
  /** The UUIDs of nodes whose keys are listed, but which may have lost others. */
  readonly rebuilding?: readonly string[];
}

/**
 * Returns the keys of all blobs in the cluster, in order. If so many nodes do not respond that an acknowledged blob
 * may be missing, it returns all that the others have, and then rejects with DONT_KNOW.
 */
export async function* allKeys(view: ClusterView, signal: AbortSignal, options?: WalkOptions): AsyncGenerator<Key[]> {
  for await (const { keys, isLast, doubt } of keyPages(view, signal, options)) {
    yield keys;
    if (isLast && doubt) throw doubt;
  }
}

/** Merges the key lists of all nodes. A node that fails is not asked again. */
export async function* keyPages(
  view: ClusterView,
  signal: AbortSignal,
  { from: first = FIRST_KEY, rebuilding = [] }: WalkOptions = {},
): AsyncGenerator<KeyPage> {
  const silent = unreliableNodes(view, rebuilding);
  const asked = new Set(view.nodes.filter(({ live }) => live));
  for (let from: Key | undefined = first; from !== undefined;) {
    const range: KeyRange = { from, to: undefined };
    const asks = [...asked].map(async (node) => {
      try {
        return [{ node, ...(await node.peer.keysIn(range, signal)) }];
      } catch (error) {
        signal.throwIfAborted();
        asked.delete(node);
        silent.set(node.baseUrl, messageOf(error));
        return [];
      }
    });
    const holdings = (await Promise.all(asks)).flat();
    // Stop where the first truncated page ends, because its node may have further keys that are not listed yet.
    const ends = holdings.flatMap(({ keys, more }) => (more ? (keys.at(-1) as Key) : []));
    const end = ends.sort()[0];
    const known = new Set(holdings.flatMap(({ keys }) => (end ? keys.filter((key) => key <= end) : keys)));
    const doubt = doubtAbout(silent, view);
    from = end && keyAfter(end);
    yield { keys: [...known].sort(), holdings, isLast: from === undefined, doubt };
  }
}

/** Returns the nodes that may lack blobs which they have acknowledged: the reason for each, by base URL. */
export function unreliableNodes(view: ClusterView, rebuilding: readonly string[]): Map<string, string> {
  const reasons = new Map<string, string>();
  for (const { uuid, baseUrl, live, unaware } of view.nodes) {
    if (!live) reasons.set(baseUrl, "it is down");
    else if (unaware) reasons.set(baseUrl, "its disk was replaced");
    else if (rebuilding.includes(uuid)) reasons.set(baseUrl, "it is being rebuilt");
  }
  return reasons;
}

export function notJoined(): CaskError {
  return new CaskError("DONT_KNOW", "this node has not joined its neighbors yet");
}

/** Returns a DONT_KNOW if the silent nodes may have all replicas of an acknowledged blob. */
export function doubtAbout(silent: ReadonlyMap<string, string>, view: ClusterView): CaskError | undefined {
  if (silent.size === 0 || silent.size < view.leastReplicas) return undefined;
  const reasons = [...silent].map(([url, reason]) => `${url}: ${reason}`).join("; ");
  return new CaskError("DONT_KNOW", `blobs may be missing, because too few nodes responded: ${reasons}`);
}
