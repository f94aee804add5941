import { messageOf } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import { askEverybody } from "../../../dht/blobs/lookup.ts";
import type { ReplicaStatus } from "../../../dht/peer/peer.ts";
import { chunksOf, closing, copiesOf } from "../../../dht/replica/opened.ts";
import { hasCustomerKey } from "../../encryption/hashes.ts";
import { isLiveObject, type ObjectVersion } from "../../metadata/object-version.ts";
import type { Objects } from "../objects.ts";
import type { Uses } from "../services.ts";
import { ContentCheck, type Verdict } from "./content-check.ts";

/** A read that meets a corrupt replica fails and quarantines it, so the next one gets another replica. */
const READS_MAX_COUNT = 3;

export interface VerifierOptions extends Uses<"metastore" | "view" | "clock"> {
  readonly objects: Pick<Objects, "content" | "storedContent" | "keyring">;
}

/** Reads a version as a client would, and judges what it gets. */
export class Verifier {
  private readonly options: VerifierOptions;

  constructor(options: VerifierOptions) {
    this.options = options;
  }

  /** Returns null if the version was deleted or overwritten meanwhile. */
  async verify(id: string, signal: AbortSignal): Promise<Verdict | null> {
    let failure: unknown;
    for (let read = 0; read < READS_MAX_COUNT; read++) {
      const version = this.liveVersion(id);
      if (!version) return null;
      try {
        return await this.checkContent(version, signal);
      } catch (error) {
        signal.throwIfAborted();
        failure = error;
      }
      const verdict = await this.checkReplicas(version, signal);
      if (verdict) return verdict;
    }
    return { state: "unknown", reason: messageOf(failure) };
  }

  private async checkContent(version: ObjectVersion, signal: AbortSignal): Promise<Verdict> {
    const { objects } = this.options;
    const isOpaque = hasCustomerKey(version);
    const content = isOpaque ? objects.storedContent(version) : objects.content(version);
    const check = new ContentCheck(isOpaque ? version : objects.keyring.reveal(version));
    using opened = closing(await content.open(signal));
    for await (const chunk of copiesOf(chunksOf(opened))) {
      signal.throwIfAborted();
      check.update(chunk);
    }
    return check.verdict();
  }

  /** Explains a failed read. Returns null if another read may succeed. */
  private async checkReplicas(version: ObjectVersion, signal: AbortSignal): Promise<Verdict | null> {
    for (const { key } of version.details.parts) {
      const verdict = await this.checkBlob(key, signal);
      if (!verdict) continue;
      // Deletion and re-encryption remove blobs on purpose.
      const isStillNeeded = this.liveVersion(version.id)?.details.parts.some((part) => part.key === key);
      return isStillNeeded ? verdict : null;
    }
    return null;
  }

  /** Returns null if some node has a replica. */
  private async checkBlob(key: Key, signal: AbortSignal): Promise<Verdict | null> {
    const view = this.options.view();
    const answers = await askEverybody(key, view, this.options.clock, signal);
    if (answers.some(({ status }) => status.state === "present")) return null;
    if (!view.joined) return { state: "unknown", reason: "this node has not joined its neighbors yet" };

    const urlsWhere = (holds: (status: ReplicaStatus) => boolean) =>
      answers.filter(({ status }) => holds(status)).map(({ node }) => node.baseUrl);
    const silent = urlsWhere((status) => status.state === "unknown" && !status.lacking);
    if (silent.length > 0) {
      return { state: "unknown", reason: `only nodes that do not respond may have ${key}: ${silent.join(", ")}` };
    }
    const formerHolders = urlsWhere((status) => status.state === "unknown" && status.wasStored === true);
    if (formerHolders.length === 0) return { state: "damaged", reason: `no node has ${key}` };
    return { state: "damaged", reason: `${key} is quarantined or missing on ${formerHolders.join(", ")}` };
  }

  private liveVersion(id: string): ObjectVersion | null {
    const version = this.options.metastore.table.version(id);
    return isLiveObject(version) ? version : null;
  }
}
