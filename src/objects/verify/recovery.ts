import { type Put, tooFewReplicas } from "../../blobs/put.ts";
import { keyOfBytes } from "../../core/key.ts";
import { WHOLE_BLOB_MAX_BYTES } from "../../core/limits.ts";
import {
  isLiveObject,
  type Lock,
  type ObjectPart,
  type ObjectVersion,
  type Retention,
} from "../../metadata/object-version.ts";
import { defaultRetention } from "../../metadata/store/versions/versioning.ts";
import type { Backend } from "../../storage/backend.ts";
import { footerOf } from "../new-object.ts";
import type { Uses } from "../services.ts";
import { ContentCheck, isMultipart } from "./content-check.ts";

export interface RecoveryOptions extends Uses<"metastore" | "buckets"> {
  readonly backend: Pick<Backend, "readQuarantined" | "stat">;
  readonly put: Pick<Put, "receive" | "store">;
}

/**
 * Rebuilds blobs from this node's quarantine whose content is intact, but whose footer was overwritten by a concurrent
 * copy. The footer follows from the metadata, and the blob hash proves the result. Neither the metadata nor the
 * quarantined file changes.
 */
export class Recovery {
  private readonly options: RecoveryOptions;

  constructor(options: RecoveryOptions) {
    this.options = options;
  }

  /** Returns whether it stored any blob of this version. */
  async recover(id: string, signal: AbortSignal): Promise<boolean> {
    const version = this.options.metastore.table.version(id);
    if (!isLiveObject(version)) return false;
    // Nodes encrypt into memory that was never shared, and the content behind a customer's key can't be proven right.
    if (version.details.encryption) return false;
    let hasStored = false;
    for (const part of version.details.parts) {
      // Larger blobs were never staged in shared memory, and the limit lets the rest be read whole.
      if (part.blobBytes > WHOLE_BLOB_MAX_BYTES) continue;
      if (await this.recoverPart(version, part, signal)) hasStored = true;
    }
    return hasStored;
  }

  private async recoverPart(version: ObjectVersion, part: ObjectPart, signal: AbortSignal): Promise<boolean> {
    const { backend, buckets } = this.options;
    if (!backend.readQuarantined || (await backend.stat(part.key))) return false;
    for await (const content of backend.readQuarantined(part.key, part.sizeBytes)) {
      const upload = this.uploadOf(version, part);
      if (!upload) return false;
      const bucketRetention = defaultRetention(buckets.history(version.bucket), upload.details.modifiedMs);
      const footers = possibleFooters(upload, bucketRetention);
      const footer = footers.find((each) => keyOfBytes(Buffer.concat([content, each])) === part.key);
      if (!footer) continue;

      // The content may have been wrong before it was hashed, and an error is better for clients than wrong bytes.
      const check = new ContentCheck(version);
      check.update(content);
      if (check.verdict().state !== "good") return false;

      await this.store(content, footer, signal);
      return true;
    }
    return false;
  }

  /** Returns the row that a blob's footer describes. A part has its own, until garbage collection removes it. */
  private uploadOf(version: ObjectVersion, { key }: ObjectPart): ObjectVersion | undefined {
    if (!isMultipart(version)) return version;
    return this.options.metastore.table.endedParts(version.id).find(({ details }) => details.parts[0]?.key === key);
  }

  private async store(content: Uint8Array, footer: Uint8Array, signal: AbortSignal): Promise<void> {
    const { put } = this.options;
    const received = await put.receive({
      whole: async () => content,
      sizeBytes: content.length,
      expected: undefined,
      complete: async () => undefined,
      isOfAnySize: true,
    });
    try {
      const stored = await put.store(await received.seal(footer), { signal });
      if (!stored.success) throw tooFewReplicas(stored);
    } finally {
      received.release();
    }
  }
}

/**
 * A row does not say whether its object lock came from the request, from the bucket, or later. Each gives another
 * footer. `bucketRetention`: the default at the time of the upload, because that in the row counts from publication.
 */
function possibleFooters(upload: ObjectVersion, bucketRetention: Retention | undefined): Uint8Array[] {
  const { id, bucket, name, expiresMs, sizeBytes } = upload;
  const { type, headers, metadata, sha1, modifiedMs, isVersioned, retention, legalHold } = upload.details;
  // The order of the fields, even of undefined ones, must be that of a copy: it decides their order in the footer.
  const object = { bucket, name, type, headers, metadata, expiresMs };
  const requestedLocks: Lock[] = [{}, { retention: undefined, legalHold }, { retention, legalHold }];
  const histories = [{ isVersioned }, { isVersioned, retention: bucketRetention }];
  const description = { id, name, sha1, sizeBytes, modifiedMs, digests: undefined };
  return requestedLocks.flatMap((lock) =>
    histories.map((history) => footerOf({ ...object, ...lock }, { ...description, history })),
  );
}
