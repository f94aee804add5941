/** Stores a volume in a node that no client can reach. Each step skips what an interrupted run has stored. */

import { partObserver } from "../../api/s3/copy-object.ts";
import { inOrder } from "../../core/async/concurrently.ts";
import { messageOf } from "../../core/errors.ts";
import { MIB } from "../../core/limits.ts";
import { type BodyReader, restoreMarker, restoreObject, restoreVersion } from "../../model/objects/restore.ts";
import type { OfflineNode } from "../node/offline-node.ts";
import type { SourceBucket } from "./buckets.ts";
import type { SourceIam } from "./iam.ts";
import { intactVersions, objectsOf, type SourceObject, type SourceVersion } from "./objects.ts";
import { Blocker, type Problems } from "./problems.ts";
import type { Volume } from "./volume.ts";

/** Small objects share their syncs. A large one counts as `LARGE_WEIGHT` of them, because it needs buffers. */
const CONCURRENCY = 64;
const LARGE_WEIGHT = 16;

/** Tells a damaged source, which may be left out, from a failure to store, which ends the copy. */
class Unreadable extends Error {}

export class Copy {
  objectCount = 0;
  sizeBytes = 0;
  private readonly volume: Volume;
  private readonly node: OfflineNode;

  constructor(volume: Volume, node: OfflineNode) {
    this.volume = volume;
    this.node = node;
  }

  async objects(buckets: readonly SourceBucket[], problems: Problems): Promise<void> {
    const { bucketRequests } = this.node.objects;
    await bucketRequests.setMinioOrigin();
    for (const {
      name,
      settings: { createdMs, versioning },
    } of buckets) {
      this.volume.signal.throwIfAborted();
      await bucketRequests.set(name, { createdMs, ...(versioning && { versioning }) });
    }
    const copy = (object: SourceObject) =>
      this.object(object, problems).catch((error: unknown) => {
        this.volume.signal.throwIfAborted();
        if (!(error instanceof Unreadable)) throw error;
        problems.add(`${object.bucket}/${object.name}`, error.cause);
      });
    for await (const _ of inOrder(objectsOf(this.volume, buckets, problems), CONCURRENCY, copy, weightOf))
      this.objectCount++;
  }

  /**
   * Settings are copied after the objects, which must cause no notifications, and get no default encryption or
   * retention.
   */
  async settings(buckets: readonly SourceBucket[]): Promise<void> {
    const { objects, multipart } = this.node;
    for (const { name, settings } of buckets) {
      this.volume.signal.throwIfAborted();
      await multipart.abortAll(name); // those of interrupted runs and damaged objects
      await objects.bucketRequests.set(name, settings);
    }
  }

  async iam({ policies, keys }: SourceIam): Promise<void> {
    const { storedKeys } = this.node;
    for (const [name, text] of policies) await this.node.policies.put(name, text);
    for (const { secret, account, ...key } of keys) {
      this.volume.signal.throwIfAborted();
      const rows = await storedKeys.current();
      if (rows.some(({ name }) => name === key.name)) continue;
      const parentId = rows.find(({ name }) => name === account?.parent)?.id ?? "";
      await storedKeys.add({ ...key, ...(account && { account: { ...account, parentId } }) }, secret);
    }
  }

  private async object(source: SourceObject, problems: Problems): Promise<void> {
    const { table } = this.node.metastore;
    const hasVersioning = this.node.objects.buckets.hasVersioning(source.bucket);
    const isStored = ({ position }: SourceVersion) =>
      hasVersioning ? table.version(position.id)?.state === "live" : table.find(source.bucket, source.name) !== null;
    try {
      // Damage must be known before the first of several versions is stored.
      const mustVerify = source.versions.length > 1 && !source.versions.every(isStored);
      const versions = mustVerify ? await intactVersions(source, problems).catch(unreadable) : source.versions;
      for (const version of versions) {
        this.volume.signal.throwIfAborted();
        if (isStored(version)) this.sizeBytes += version.parts.reduce((sum, part) => sum + part.sizeBytes, 0);
        else await this.version(source, version, hasVersioning);
      }
    } catch (error) {
      if (!(error instanceof Unreadable) || !source.versions.some(isStored)) throw error;
      // The object can't be left out any more, and an older version would be the current one.
      const advice = "Check the disk. Then remove cask's data folder, which has only an unfinished copy.";
      unreadable(new Blocker(messageOf(error.cause), advice));
    }
  }

  private async version({ bucket, name }: SourceObject, version: SourceVersion, hasVersioning: boolean): Promise<void> {
    const { objects, multipart } = this.node;
    const { object, position } = version;
    if (!object) {
      await restoreMarker({ bucket, name }, position, objects);
      const marker = this.node.metastore.table.version(position.id);
      if (marker?.kind !== "deleteMarker") throw new Error(`the delete marker of ${bucket}/${name} was not stored`);
      return this.node.sidecars.add(marker);
    }
    const requested = version.isEncrypted ? ("master" as const) : undefined;
    const options = {
      objects,
      multipart,
      requested,
      expected: undefined,
      observerOf: partObserver,
      signal: this.volume.signal,
    };
    const parts = version.parts.values();
    const body: BodyReader = { take: () => this.counted(parts.next().value?.read() ?? []), end: async () => undefined };
    return hasVersioning ? restoreVersion(object, position, body, options) : restoreObject(object, body, options);
  }

  private async *counted(chunks: AsyncIterable<Buffer> | []): AsyncGenerator<Buffer> {
    try {
      for await (const chunk of chunks) {
        this.sizeBytes += chunk.length;
        yield chunk;
      }
    } catch (error) {
      unreadable(error);
    }
  }
}

function weightOf({ sizeBytes, metadataBytes }: SourceObject): number {
  return 1 + Math.max(Math.min(LARGE_WEIGHT, (4 * sizeBytes) / MIB), (4 * metadataBytes) / MIB);
}

function unreadable(cause: unknown): never {
  throw new Unreadable("a file of MinIO is unreadable", { cause });
}
