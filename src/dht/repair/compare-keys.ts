import type { Key } from "../../core/key.ts";
import { type KeyDigest, type KeyRange, keyAfter, sameDigest, splitRange } from "../../core/key-range.ts";
import { DIGEST_RANGES_MAX_COUNT } from "../../core/limits.ts";
import type { Peer } from "../peer/peer.ts";

/** Missing keys that one comparison with a peer may report. The next one finds the rest. */
export const RECONCILE_FINDINGS_MAX_COUNT = 20_000;

/** Ranges with at most this many keys on both nodes are compared key by key. */
const RECONCILE_LEAF_KEYS_COUNT = 256;

/** Number of parts into which a range with different digests is split. */
const RECONCILE_PARTS_COUNT = 16;

type Listed = Pick<Peer, "digests" | "keysIn">;

export interface Difference {
  readonly missingThere: Key[];
  missingHere: number;
  truncated: boolean;
}

/** Finds the keys that only one of two nodes has, by splitting ranges whose digests differ. */
export async function compareKeys(
  range: KeyRange,
  digests: Omit<Compared, "range">,
  nodes: Nodes,
  signal: AbortSignal,
): Promise<Difference> {
  const difference: Difference = { missingThere: [], missingHere: 0, truncated: false };
  await compare({ range, ...digests }, nodes, difference, signal);
  return difference;
}

interface Compared {
  readonly range: KeyRange;
  readonly own: KeyDigest;
  readonly peer: KeyDigest;
}

type Nodes = { readonly own: Listed; readonly peer: Listed };

async function compare(at: Compared, nodes: Nodes, found: Difference, signal: AbortSignal): Promise<void> {
  signal.throwIfAborted();
  if (sameDigest(at.own, at.peer) || found.truncated) return;
  if (at.own.count === 0) {
    found.missingHere += at.peer.count;
  } else if (at.peer.count === 0) {
    await eachPage(nodes.own, at.range, signal, (keys) => note(keys, found));
  } else if (Math.max(at.own.count, at.peer.count) <= RECONCILE_LEAF_KEYS_COUNT) {
    await compareLists(at.range, nodes, found, signal);
  } else {
    const ranges = splitRange(at.range, RECONCILE_PARTS_COUNT);
    const [own, peer] = await Promise.all([nodes.own.digests(ranges, signal), nodes.peer.digests(ranges, signal)]);
    for (const [i, range] of ranges.entries()) {
      await compare({ range, own: own[i] as KeyDigest, peer: peer[i] as KeyDigest }, nodes, found, signal);
    }
  }
}

async function compareLists(range: KeyRange, nodes: Nodes, found: Difference, signal: AbortSignal): Promise<void> {
  const own = new Set<Key>();
  const theirs = new Set<Key>();
  const into = (set: Set<Key>) => (keys: readonly Key[]) => {
    for (const key of keys) set.add(key);
    return true;
  };
  await Promise.all([eachPage(nodes.own, range, signal, into(own)), eachPage(nodes.peer, range, signal, into(theirs))]);
  note(
    [...own].filter((key) => !theirs.has(key)),
    found,
  );
  for (const key of theirs) if (!own.has(key)) found.missingHere++;
}

/** Returns whether there is room for more. */
function note(keys: readonly Key[], found: Difference): boolean {
  for (const key of keys) {
    if (found.missingThere.length >= RECONCILE_FINDINGS_MAX_COUNT) {
      found.truncated = true;
      return false;
    }
    found.missingThere.push(key);
  }
  return true;
}

/** Lists the keys of a range page by page until `take` returns false. */
export async function eachPage(
  node: Pick<Peer, "keysIn">,
  range: KeyRange,
  signal: AbortSignal,
  take: (keys: readonly Key[]) => boolean | Promise<boolean>,
): Promise<void> {
  let from: Key | undefined = range.from;
  while (from !== undefined) {
    const { keys, more } = await node.keysIn({ from, to: range.to }, signal);
    const last = keys.at(-1);
    if (!(await take(keys)) || !more || last === undefined) return;
    from = keyAfter(last);
  }
}

/**
 * For a peer that has so many other keys that all digests would differ: asks for the digest of each single key. Like
 * every comparison, that reads only the peer's inventory. `has` would ask its storage about each replica, again after
 * every upload.
 */
export async function lackingOf(
  range: KeyRange,
  own: Listed,
  peer: Pick<Peer, "digests">,
  signal: AbortSignal,
): Promise<Difference> {
  const found: Difference = { missingThere: [], missingHere: 0, truncated: false };
  await eachPage(own, range, signal, async (page) => {
    for (const keys of inParts(page, DIGEST_RANGES_MAX_COUNT)) {
      const ranges = keys.map((key) => ({ from: key, to: keyAfter(key) }));
      const digests = await peer.digests(ranges, signal);
      const missing = keys.filter((_, i) => !digests[i]?.count);
      note(missing, found);
    }
    found.truncated = found.missingThere.length >= RECONCILE_FINDINGS_MAX_COUNT;
    return !found.truncated;
  });
  return found;
}

export function inParts<T>(list: readonly T[], size: number): T[][] {
  return Array.from({ length: Math.ceil(list.length / size) }, (_, i) => list.slice(i * size, (i + 1) * size));
}
