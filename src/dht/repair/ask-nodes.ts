import { IdleTimeout } from "../../core/async/clock.ts";
import { abortable, withTimeout } from "../../core/async/deadlines.ts";
import { messageOf } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import { LOCAL_READ_TIMEOUT_MS, VOUCH_MIN_BYTES_PER_MS, VOUCH_TIMEOUT_MS } from "../../core/limits.ts";
import type { Logger } from "../../core/log.ts";
import type { Services } from "../../core/services.ts";
import type { ClusterView, ViewNode } from "../cluster/cluster-view.ts";
import type { ReplicaStatus } from "../peer/peer.ts";

/** What each node says about its replica, by UUID. A node that did not respond is missing. */
export type ReplicaStatuses = ReadonlyMap<string, ReplicaStatus>;

type NodesOf<T> = (item: T) => readonly ViewNode[];

export function groupByNode<T>(items: readonly T[], nodesOf: NodesOf<T>): Map<ViewNode, T[]> {
  const byNode = new Map<ViewNode, T[]>();
  for (const item of items) {
    for (const node of nodesOf(item)) {
      const asked = byNode.get(node);
      if (asked) asked.push(item);
      else byNode.set(node, [item]);
    }
  }
  return byNode;
}

/**
 * Asks which nodes have a replica, in order to send it to the others. "Present" comes from the storage, and "absent"
 * may come from the inventory. Rejects only if the signal is aborted.
 */
export async function askForReplicas(
  keys: readonly Key[],
  nodesOf: NodesOf<Key>,
  { log, signal }: { log: Logger; signal: AbortSignal },
): Promise<ReadonlyMap<Key, ReplicaStatuses>> {
  const byKey = new Map(keys.map((key) => [key, new Map<string, ReplicaStatus>()]));
  const asks = [...groupByNode(keys, nodesOf)].map(async ([node, asked]) => {
    try {
      const answers = await abortable(node.peer.has(asked, signal, { trustsInventory: true }), signal);
      for (const [i, answer] of answers.entries()) byKey.get(asked[i] as Key)?.set(node.uuid, answer);
    } catch (error) {
      log.debug({ node: node.uuid, err: error }, "could not ask a node for its replicas");
    }
  });
  await Promise.all(asks);
  signal.throwIfAborted();
  return byKey;
}

/** Whether this node's replica of a blob belongs to a version that is live here. Rejects if that is unknown. */
export type IsInUse = (key: Key) => Promise<boolean>;

/**
 * Like `askForReplicas`, for a node that decides whether its own replicas are safe elsewhere.
 *
 * A peer that has garbage-collected a blob needs no replica of it, and usually this node is about to collect its own.
 * But a rebuild from footers can bring back a version that the peer has collected. If this node took the peer's word
 * then, it would report the last replica of a live object as fully replicated, and let its drain finish. So while the
 * version is live here, or if that is unknown, the peer simply lacks the blob.
 */
export async function askOwners(
  keys: readonly Key[],
  nodesOf: NodesOf<Key>,
  { isInUse, clock, log, signal }: Services & { readonly isInUse: IsInUse; readonly signal: AbortSignal },
): Promise<ReadonlyMap<Key, ReplicaStatuses>> {
  const byKey = new Map(await askForReplicas(keys, nodesOf, { log, signal }));
  for (const [key, statuses] of byKey) {
    const collecting = [...statuses].filter(([, { deleted }]) => deleted === "collected");
    if (collecting.length === 0) continue;
    const asking = withTimeout(clock, LOCAL_READ_TIMEOUT_MS, isInUse(key), () => new Error("the disk is slow"));
    const mayBeInUse = await asking.catch((error: unknown) => {
      log.debug({ key, err: error }, "could not look up whether a blob is still in use");
      return true;
    });
    signal.throwIfAborted();
    if (!mayBeInUse) continue;
    const lacking = collecting.map(([uuid, { deleted: _doubted, ...status }]) => [uuid, status] as const);
    byKey.set(key, new Map([...statuses, ...lacking]));
  }
  return byKey;
}

export interface VouchesWanted extends Services {
  /** The keys with the sizes of their blobs, at most VOUCH_KEYS_MAX_COUNT. */
  readonly sizes: ReadonlyMap<Key, number>;
  readonly nodesOf: NodesOf<Key>;
  /** The nonce under which the keys are marked. */
  readonly nonce: string;
  /** This node's volume. Two nodes that share a folder have one replica. */
  readonly ownStore: string;
  readonly view: ClusterView;
  readonly signal: AbortSignal;
}

export interface Vouches {
  /** The keys that at least `copies` other volumes have confirmed. */
  confirmedBy(copies: number): Set<Key>;
  /** For each node that did not confirm a key, one reason. */
  readonly refusals: ReadonlyMap<ViewNode, string>;
}

/** The deadline allows for the nodes reading every blob. Answers after it are ignored. */
export async function askForVouches(wanted: VouchesWanted): Promise<Vouches> {
  const { sizes, nodesOf, nonce, ownStore, view, clock, log, signal } = wanted;
  const bytesOf = (keys: readonly Key[]) => keys.reduce((sum, key) => sum + (sizes.get(key) ?? 0), 0);
  const all = [...sizes.keys()];
  const stores = new Map(all.map((key) => [key, new Set<string>()]));
  const refusals = new Map<ViewNode, string>();
  const timeoutMs = VOUCH_TIMEOUT_MS + bytesOf(all) / VOUCH_MIN_BYTES_PER_MS;
  const timeout = new IdleTimeout(clock, timeoutMs, () => new Error("did not respond in time"), signal);
  const refuse = (node: ViewNode, reason: string, key?: Key) => {
    refusals.set(node, reason);
    log.debug({ key, node: node.uuid }, `not confirmed: ${reason}`);
  };
  const asks = [...groupByNode(all, nodesOf)].map(async ([node, keys]) => {
    const { replication, maxReplication, ringDigest: ring } = view;
    const request = { nonce, replication, maxReplication, ring, keys };
    try {
      const asked = node.peer.vouch?.(request, bytesOf(keys), timeout.signal) ?? Promise.resolve([]);
      const vouches = await abortable(asked, timeout.signal);
      for (const [i, key] of keys.entries()) {
        const vouch = vouches[i];
        if (vouch?.vouched) stores.get(key)?.add(vouch.store);
        else refuse(node, vouch?.reason ?? "did not respond", key);
      }
    } catch (error) {
      refuse(node, `failed: ${messageOf(error)}`);
    }
  });
  await Promise.all(asks);
  timeout.stop();
  signal.throwIfAborted();
  const othersOf = (key: Key) => [...(stores.get(key) ?? [])].filter((store) => store !== ownStore);
  return { confirmedBy: (copies) => new Set(all.filter((key) => othersOf(key).length >= copies)), refusals };
}
