import { createHash, hash } from "node:crypto";
import type { Get } from "../../blobs/get.ts";
import { type Put, tooFewReplicas } from "../../blobs/put.ts";
import { CaskError, hasCode } from "../../core/errors.ts";
import { partsOf } from "../../metadata/internal-objects.ts";
import type { ObjectPart, ObjectVersion } from "../../metadata/object-version.ts";
import { encryptedSize } from "../../replica/cipher.ts";
import { encodeFooter } from "../../replica/footer.ts";
import { closeOpened } from "../../replica/opened.ts";
import { observed } from "../new-object.ts";
import type { Uses } from "../services.ts";

export interface LostDataOptions extends Uses<"metastore" | "replicator"> {
  readonly put: Pick<Put, "receive" | "store">;
  readonly get: Pick<Get, "openRange">;
}

/** Returns the next bytes of the object. */
type Take = (bytes: number) => AsyncIterable<Uint8Array>;

/** Replaces a version's lost blobs. It keeps its id, position and lock, so the data must be identical. */
export class LostData {
  private readonly options: LostDataOptions;

  constructor(options: LostDataOptions) {
    this.options = options;
  }

  /** Rejects with KEY_MISMATCH if the version had other bytes, and with PRECONDITION_FAILED if it has ended. */
  async restore(id: string, take: Take, signal: AbortSignal): Promise<void> {
    const { metastore, replicator } = this.options;
    const version = await replicator.read(() => metastore.table.version(id), { what: "the version" });
    if (version?.state !== "live") throw ended();
    const { parts: former, sha1, etag = "" } = version.details;
    // A multipart ETag is made from the MD5s of the parts, or from their SHA-1s if they came through /files/.
    const ofParts = [createHash("md5"), createHash("md5")];
    const parts: ObjectPart[] = [];
    for (const part of former) {
      const hashes = [createHash("md5"), createHash("sha1")];
      const chunks = observed(take(storedSize(version, part)), hashes);
      const isThere = former.length > 1 && (await this.isReadable(part, signal));
      if (isThere) for await (const _chunk of chunks);
      parts.push(isThere ? part : await this.store(version, part, chunks, signal));
      for (const [i, each] of hashes.entries()) ofParts[i]?.update(each.digest());
    }
    if (sha1 === "" && !ofParts.some((each) => etag.startsWith(`${each.digest("hex")}-`))) throw otherBytes();
    const store = async () => {
      if (!(await metastore.write("replaceParts", id, former, parts))) throw ended();
    };
    await replicator.write({ needs: "current", store });
  }

  private async isReadable({ key, sizeBytes, blobBytes }: ObjectPart, signal: AbortSignal): Promise<boolean> {
    try {
      closeOpened(await this.options.get.openRange(key, blobBytes, { start: sizeBytes, end: blobBytes - 1 }, signal));
      return true;
    } catch (error) {
      if ((["NOT_FOUND", "DONT_KNOW", "CORRUPT"] as const).some((code) => hasCode(error, code))) return false;
      throw error;
    }
  }

  /** The footer follows from the row, so a second attempt leaves no second blob. */
  private async store(
    version: ObjectVersion,
    part: ObjectPart,
    chunks: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ) {
    const { id, bucket, name, expiresMs, details } = version;
    const { sha1, type, headers, metadata, modifiedMs, isVersioned, retention, legalHold } = details;
    const place = sha1 === "" ? partsOf(id).at("") : { bucket, name };
    const attributes = { type, headers, metadata, modifiedMs, isVersioned, retention, legalHold };
    const own = { id, part: 1, ...place, expiresMs, ...attributes, nonce: hash("sha1", part.key) };
    const { put } = this.options;
    const body = { chunks, sizeBytes: storedSize(version, part), expected: undefined, complete: async () => undefined };
    const received = await put.receive({ ...body, isOfAnySize: true });
    try {
      const content = { sha1: received.sha1, sizeBytes: received.sizeBytes };
      if (sha1 !== "" && sha1 !== content.sha1) throw otherBytes();
      const footer = encodeFooter({ ...own, ...content, sizeBytes: part.sizeBytes, encryption: details.encryption });
      const stored = await put.store(await received.seal(footer), { signal });
      if (!stored.success) throw tooFewReplicas(stored);
      return { ...part, key: stored.key, blobBytes: content.sizeBytes + footer.length, fingerprint: undefined };
    } finally {
      received.release();
    }
  }
}

function storedSize({ details }: ObjectVersion, { sizeBytes }: ObjectPart): number {
  return details.encryption ? encryptedSize(sizeBytes) : sizeBytes;
}

function ended(): CaskError {
  return new CaskError("PRECONDITION_FAILED", "the version was deleted or has changed meanwhile");
}

function otherBytes(): CaskError {
  return new CaskError("KEY_MISMATCH", "the lost version had other bytes than the saved one");
}
