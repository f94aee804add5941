import { withTimeout } from "../../core/async/deadlines.ts";
import { CaskError, hasCode } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import { HAS_KEYS_MAX_COUNT } from "../../core/limits.ts";
import type { Upload } from "../../dht/blobs/put.ts";
import type { ViewNode } from "../../dht/cluster/cluster-view.ts";
import { checkObjectKey } from "../metadata/object-key.ts";
import type { ObjectVersion } from "../metadata/object-version.ts";
import { fencedOff } from "../metadata/store/bucket-fence.ts";
import type { NewVersion } from "../metadata/store/format/stored-row.ts";
import type { NewObject } from "./new-object.ts";
import type { Objects } from "./objects.ts";
import type { Uses } from "./services.ts";

/** How long a request waits for peers. */
const OTHERS_WAIT_MS = 500;

/** After a timeout, requests don't wait for peers for this long: a build sends thousands. */
const HURRY_MS = 10_000;

export interface CacheObjectsOptions extends Uses<"metastore" | "clock" | "replicator" | "view"> {
  readonly objects: Pick<Objects, "buckets" | "find" | "findUnguarded" | "uploads">;
}

/**
 * Objects that can be regenerated, such as build cache entries. One replica is enough, and an uncertain lookup counts
 * as a miss, so that unreachable nodes delay nobody for long.
 */
export class CacheObjects {
  private readonly options: CacheObjectsOptions;
  private hurryUntilMs = 0;

  constructor(options: CacheObjectsOptions) {
    this.options = options;
  }

  /** Returns null also if it is uncertain whether the object exists. */
  async find(bucket: string, name: string): Promise<ObjectVersion | null> {
    const { objects, replicator } = this.options;
    const known = () => (replicator.staleReads === "never" ? null : objects.findUnguarded(bucket, name));
    return known() ?? this.inTime(() => objects.find(bucket, name)).catch(known);
  }

  /** Whether nodes that respond have the data of all these objects. */
  async areReadable(versions: Iterable<ObjectVersion>): Promise<boolean> {
    const { nodes, ownNode } = this.options.view();
    const missing = new Set([...versions].flatMap(({ details }) => details.parts.map(({ key }) => key)));
    await removeKnown(missing, ownNode);
    const others = nodes.filter((node) => node !== ownNode && node.live);
    if (missing.size === 0 || others.length === 0) return missing.size === 0;
    const asked = new Promise<void>((resolve) => {
      let open = others.length;
      const answered = () => (--open === 0 || missing.size === 0) && resolve();
      for (const node of others) removeKnown(missing, node).then(answered, answered);
    });
    await this.inTime(() => asked).catch(() => undefined);
    return missing.size === 0;
  }

  /**
   * Rejects as `Objects.put` does, and with PRECONDITION_FAILED if `isOnce` and the object exists. While nodes are
   * unreachable, two concurrent uploads can both succeed; the later one wins.
   */
  async put(object: NewObject & { readonly name: string }, isOnce: boolean, body: Upload, signal: AbortSignal) {
    const { objects, metastore, replicator } = this.options;
    const { bucket, name } = object;
    checkObjectKey(name);
    if (replicator.staleReads === "never") await replicator.read(() => undefined);
    if (isOnce && (await this.find(bucket, name))) throw exists();
    const onReceived = (received: NewVersion) => objects.buckets.checkQuota(received, received.sizeBytes);
    const upload = {
      id: metastore.newId(),
      object,
      history: {},
      onReceived,
      follows: objects.uploads.followed(bucket),
    };
    const { row } = await objects.uploads.store(upload, { ...body, quorum: 1 }, signal);
    if (isOnce) await this.publishOnce(row);
    else await this.publish(row);
  }

  private async publishOnce(upload: NewVersion): Promise<void> {
    const { objects, metastore, replicator } = this.options;
    const { bucket, name, id } = upload;
    const change = { bucket, name, expected: "absent", id };
    try {
      await this.inTime(() => replicator.decide(change));
    } catch (error) {
      const found = objects.findUnguarded(bucket, name);
      if (!hasCode(error, "PRECONDITION_FAILED") && (found === null || found.id === id)) return this.publish(upload);
      await metastore.write("abandon", id);
      throw exists();
    }
  }

  private async publish({ id, bucket }: NewVersion): Promise<void> {
    const { metastore, replicator } = this.options;
    const isPublished = (await metastore.write("publish", id)) || metastore.table.version(id)?.state === "live";
    if (!isPublished && metastore.table.version(id)?.state === "open") throw fencedOff(bucket);
    if (!isPublished) throw new CaskError("INTERNAL", "the upload has ended");
    const spreading = replicator.write({ needs: "nothing", quorum: 1 }).catch(() => undefined); // so that peers find the entry
    await this.inTime(() => spreading).catch(() => undefined);
  }

  /** Rejects if peers do not respond in time, or were silent a moment ago. */
  private inTime<T>(work: () => Promise<T>): Promise<T> {
    const { clock } = this.options;
    const late = () => new CaskError("DONT_KNOW", "other nodes did not respond in time");
    if (clock.nowMs() < this.hurryUntilMs) return Promise.reject(late());
    return withTimeout(clock, OTHERS_WAIT_MS, work(), () => {
      this.hurryUntilMs = clock.nowMs() + HURRY_MS;
      return late();
    });
  }
}

function exists(): CaskError {
  return new CaskError("PRECONDITION_FAILED", "the entry already exists");
}

/** Removes from the set the blobs of which the node has a replica. */
async function removeKnown(hashes: Set<Key>, { peer }: ViewNode): Promise<void> {
  const all = [...hashes];
  for (let i = 0; i < all.length; i += HAS_KEYS_MAX_COUNT) {
    const asked = all.slice(i, i + HAS_KEYS_MAX_COUNT);
    const statuses = await peer.has(asked);
    for (const [at, blobHash] of asked.entries()) if (statuses[at]?.state === "present") hashes.delete(blobHash);
  }
}
