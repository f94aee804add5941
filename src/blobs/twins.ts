import type { ViewNode } from "../cluster/cluster-view.ts";
import { messageOf } from "../core/errors.ts";
import type { Key } from "../core/key.ts";
import type { Logger } from "../core/log.ts";

export interface TwinsOptions {
  /** The UUID of this node. */
  readonly self: string;
  readonly removeOwn: (key: Key) => Promise<void>;
  readonly log: Logger;
}

/**
 * Takes back the replicas of a *twin*: an upload that was rejected because a node holds other bytes with its SHA-1.
 *
 * Replicas are sent in parallel, so an owner that lacks the original has stored the twin by the time that another one
 * refuses it. Nothing would notice that later, because both match their key. `nodes` must have reported that they had
 * no replica before this upload, so that only the upload's own work is undone. Repair then brings them the original.
 *
 * Never rejects.
 */
export async function withdrawTwin(key: Key, nodes: readonly ViewNode[], options: TwinsOptions): Promise<void> {
  const { self, removeOwn, log } = options;
  const withdrawals = nodes.map(async ({ uuid, baseUrl, peer }) => {
    try {
      if (uuid === self) await removeOwn(key);
      else if (peer.withdraw) await peer.withdraw(key);
      else throw new Error("it can't remove a replica");
    } catch (error) {
      log.error(
        { key, node: uuid },
        `${baseUrl} may serve a rejected upload in place of ${key}, which has the same SHA-1: ${messageOf(error)}. ` +
          'Ban the hash with "cask rm"',
      );
    }
  });
  await Promise.all(withdrawals);
}
