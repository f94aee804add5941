import { CaskError } from "../../../../core/errors.ts";
import type { Key } from "../../../../core/key.ts";
import type { Get } from "../../../../dht/blobs/get.ts";
import type { ViewNode } from "../../../../dht/cluster/cluster-view.ts";
import type { BlobFates } from "../../../../dht/replica/blob-fates.ts";
import type { Uses } from "../../services.ts";
import { askMember, type Participant } from "./participant.ts";

export interface BlobReadsOptions extends Uses<"view"> {
  readonly fates: Pick<BlobFates, "isEndangered" | "noteUse">;
  readonly get: Pick<Get, "size">;
  readonly participant: Pick<Participant, "answer">;
}

/**
 * Saves a blob from a clean-up when a client reads it. A service that finds a blob by HEAD skips its upload, so the
 * answer is a promise.
 *
 * To remove this node's mark would stop the next run, but not one that has already checked the marks, and this node may
 * hold no replica. So it first asks all members to spare theirs, and waits until one has. That also leaves the use on
 * several disks. Its own mark goes last, because without one it serves the blob to the next client at once.
 */
export class BlobReads {
  private readonly options: BlobReadsOptions;
  /** Clients that read the same blob share its requests. */
  private readonly running = new Map<Key, Promise<void>>();

  constructor(options: BlobReadsOptions) {
    this.options = options;
  }

  /** Must resolve before a client gets an answer. Rejects with NOT_FOUND as a download would, or with DONT_KNOW. */
  async note(key: Key): Promise<void> {
    if (!this.options.fates.isEndangered(key)) return;
    await this.running.getOrInsertComputed(key, () => this.save(key).finally(() => this.running.delete(key)));
  }

  private async save(key: Key): Promise<void> {
    const { get, fates, view } = this.options;
    await get.size(key); // a blob that is gone must keep its tombstone
    try {
      const live = view().nodes.filter((node) => node.live);
      const isNoted = await Promise.any(live.map((node) => this.spareAt(node, key)));
      // If the disk here is full, another member's note is enough. The next download then asks again.
      await fates.noteUse(key, "answer").catch((error: unknown) => {
        if (!isNoted) throw error;
      });
    } catch (error) {
      const problem = `a clean-up has marked ${key} or is deleting it, and no node with a replica can note this use`;
      throw new CaskError("DONT_KNOW", `${problem}. Try again, and check "cask status" for full disks`, error);
    }
  }

  /**
   * Resolves with true if the member has spared a replica, and with false if it keeps no marks: no clean-up can delete
   * beside such a member.
   */
  private async spareAt(node: ViewNode, key: Key): Promise<boolean> {
    const answer = await askMember(this.options, node, { step: "spare", key });
    if (answer && !answer.isSpared) throw new Error(`${node.baseUrl} has no replica`);
    return answer !== null;
  }
}
