import { messageOf } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import type { Get } from "../../../dht/blobs/get.ts";
import { findLacks, type Lack } from "../../../dht/repair/loss-search.ts";
import { chunksOf, closing, copiesOf } from "../../../dht/replica/opened.ts";
import { findReferences } from "../../metadata/store/blob-references.ts";
import type { Uses } from "../services.ts";
import type { Verdict } from "../verify/content-check.ts";

export const VERDICT_OF_LACK = {
  lost: { state: "damaged", reason: "no node has an intact replica" },
  unavailable: { state: "unknown", reason: "only nodes that do not respond may have an intact replica" },
} as const satisfies Record<Lack, Verdict>;

export interface BlobVerifierOptions extends Uses<"metastore" | "view"> {
  readonly get: Pick<Get, "open">;
}

/** Reads standalone blobs as a client would, which checks each byte against the hash. */
export class BlobVerifier {
  private readonly options: BlobVerifierOptions;

  constructor(options: BlobVerifierOptions) {
    this.options = options;
  }

  /** Leaves out blobs that were deleted meanwhile, and the data of objects whose footer is damaged. */
  async verify(keys: readonly Key[], signal: AbortSignal): Promise<Map<Key, Verdict>> {
    const { metastore } = this.options;
    const verdicts = new Map<Key, Verdict>();
    for (const key of keys) verdicts.set(key, await this.verifyOne(key, signal));
    const unreadable = keys.filter((key) => verdicts.get(key)?.state !== "good");
    const ofObjects = await findReferences(metastore, unreadable, signal);
    for (const key of unreadable) if (ofObjects.has(key) || metastore.isDeleted(key)) verdicts.delete(key);
    return verdicts;
  }

  /** A read that meets a corrupt replica fails and quarantines it, so the next one gets another replica. */
  private async verifyOne(key: Key, signal: AbortSignal): Promise<Verdict> {
    const view = this.options.view();
    const replicasMaxCount = Math.min(view.maxReplication, view.nodes.length);
    let failure: unknown;
    for (let read = 0; read <= replicasMaxCount; read++) {
      try {
        await this.read(key, signal);
        return { state: "good" };
      } catch (error) {
        signal.throwIfAborted();
        failure = error;
      }
      const lack = (await findLacks(view, [key], signal)).get(key);
      if (lack) return VERDICT_OF_LACK[lack];
    }
    return { state: "unknown", reason: messageOf(failure) };
  }

  private async read(key: Key, signal: AbortSignal): Promise<void> {
    using opened = closing(await this.options.get.open(key, signal));
    for await (const _chunk of copiesOf(chunksOf(opened))) signal.throwIfAborted();
  }
}
