import type { ClusterView } from "../cluster/cluster-view.ts";
import { CaskError, messageOf } from "../core/errors.ts";
import type { Key } from "../core/key.ts";
import { FIRST_KEY, type KeyRange, keyAfter } from "../core/key-range.ts";

/**
 * Returns the keys of all blobs in the cluster, in order. If so many nodes do not respond that an acknowledged blob
 * may be missing, it returns all that the others have, and then rejects with DONT_KNOW.
 */
export async function* allKeys(view: ClusterView, signal: AbortSignal): AsyncGenerator<Key[]> {
  const silent = new Map<string, string>();
  for (const { baseUrl, live, unaware } of view.nodes) {
    if (!live) silent.set(baseUrl, "it is down");
    else if (unaware) silent.set(baseUrl, "its disk was replaced");
  }
  const asked = new Set(view.nodes.filter(({ live }) => live));
  for (let from: Key | undefined = FIRST_KEY; from !== undefined; ) {
    const range: KeyRange = { from, to: undefined };
    const asks = [...asked].map(async (node) => {
      try {
        return await node.peer.keysIn(range, signal);
      } catch (error) {
        signal.throwIfAborted();
        asked.delete(node);
        silent.set(node.baseUrl, messageOf(error));
        return { keys: [], more: false };
      }
    });
    const pages = await Promise.all(asks);
    // Stop where the first truncated page ends, because its node may have further keys that are not listed yet.
    const ends = pages.flatMap(({ keys, more }) => (more ? (keys.at(-1) as Key) : []));
    const end = ends.sort()[0];
    const known = new Set(pages.flatMap(({ keys }) => (end ? keys.filter((key) => key <= end) : keys)));
    yield [...known].sort();
    from = end && keyAfter(end);
  }
  if (silent.size > 0 && silent.size >= view.leastReplicas) throw mayLack(silent);
}

function mayLack(silent: ReadonlyMap<string, string>): CaskError {
  const reasons = [...silent].map(([url, reason]) => `${url}: ${reason}`).join("; ");
  return new CaskError("DONT_KNOW", `blobs may be missing, because too few nodes responded: ${reasons}`);
}
