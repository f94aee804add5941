import { Semaphore } from "../../core/async/semaphore.ts";
import { messageOf } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import type { Logger } from "../../core/log.ts";
import type { ClusterView, ViewNode } from "../cluster/cluster-view.ts";
import type { VouchRequest } from "../peer/peer.ts";
import type { VouchServer } from "../replica/vouch-server.ts";

const CONCURRENCY = 4;
const WAITING_MAX_COUNT = 1_000;

export interface UncheckedReplicasOptions {
  readonly view: () => ClusterView;
  readonly vouchServer: Pick<VouchServer, "vouch">;
  readonly log: Logger;
}

/**
 * Has the replicas hashed that an upload leaves behind if its `HashCheck` fails or never ends.
 *
 * Such a replica matches its fingerprints, which is all that a download checks, so it would be served even under a
 * wrong key. The uploading node must not delete it: its own disk or memory is in doubt, and the replica may be a good
 * one from an earlier upload. So each holder is asked to vouch, which makes it hash the replica and move a wrong one to
 * quarantine. Its answer does not matter. If the request fails, the holder's next scrub does the same.
 */
export class UncheckedReplicas {
  private readonly options: UncheckedReplicasOptions;
  private readonly requests = new Semaphore("checks of replicas", CONCURRENCY, WAITING_MAX_COUNT);

  constructor(options: UncheckedReplicasOptions) {
    this.options = options;
  }

  /** Never rejects. */
  async check(node: ViewNode, key: Key, sizeBytes: number): Promise<void> {
    try {
      await this.requests.run(() => this.ask(node, key, sizeBytes));
    } catch (error) {
      this.options.log.warn(
        { key, node: node.uuid },
        `a replica of an unfinished upload could not be checked, and is left to the scrub: ${messageOf(error)}`,
      );
    }
  }

  private async ask(node: ViewNode, key: Key, sizeBytes: number): Promise<void> {
    const { self, replication, maxReplication, ringDigest } = this.options.view();
    const request: VouchRequest = {
      nonce: key,
      replication,
      maxReplication,
      ring: ringDigest,
      keys: [key],
      alwaysHash: true,
    };
    if (node.uuid === self) await this.options.vouchServer.vouch(request);
    else await node.peer.vouch?.(request, sizeBytes);
  }
}
