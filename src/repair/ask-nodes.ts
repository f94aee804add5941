import type { ClusterView, ViewNode } from "../cluster/cluster-view.ts";
import { IdleTimeout } from "../core/async/clock.ts";
import { abortable } from "../core/async/deadlines.ts";
import { messageOf } from "../core/errors.ts";
import type { Key } from "../core/key.ts";
import { VOUCH_MIN_BYTES_PER_MS, VOUCH_TIMEOUT_MS } from "../core/limits.ts";
import type { Logger } from "../core/log.ts";
import type { Services } from "../core/services.ts";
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

/** Asks which nodes have a replica. Rejects only if the signal is aborted. */
export async function askForReplicas(
  keys: readonly Key[],
  nodesOf: NodesOf<Key>,
  { log, signal }: { log: Logger; signal: AbortSignal },
): Promise<ReadonlyMap<Key, ReplicaStatuses>> {
  const byKey = new Map(keys.map((key) => [key, new Map<string, ReplicaStatus>()]));
  const asks = [...groupByNode(keys, nodesOf)].map(async ([node, asked]) => {
    try {
      const answers = await abortable(node.peer.has(asked, signal), signal);
      for (const [i, answer] of answers.entries()) byKey.get(asked[i] as Key)?.set(node.uuid, answer);
    } catch (error) {
      log.debug({ node: node.uuid, err: error }, "could not ask a node for its replicas");
    }
  });
  await Promise.all(asks);
  signal.throwIfAborted();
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
