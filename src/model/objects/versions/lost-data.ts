import { createHash, hash } from "node:crypto";
import { CaskError, hasCode } from "../../../core/errors.ts";
import type { Get } from "../../../dht/blobs/get.ts";
import { type Put, tooFewReplicas } from "../../../dht/blobs/put.ts";
import { encodeFooter } from "../../../dht/replica/footer.ts";
import { closeOpened, discardChunks } from "../../../dht/replica/opened.ts";
import { encryptedSize } from "../../encryption/cipher.ts";
import {
  isLiveObject,
  type ObjectDetails,
  type ObjectPart,
  type ObjectVersion,
} from "../../metadata/object-version.ts";
import { footerFieldsOf, observed } from "../new-object.ts";
import type { Reencryption } from "../reencrypt.ts";
import type { Uses } from "../services.ts";

export interface LostDataOptions extends Uses<"metastore" | "replicator" | "keyring"> {
  readonly reencryption: Pick<Reencryption, "rewrite">;
  readonly put: Pick<Put, "receive" | "store">;
  readonly get: Pick<Get, "openRange">;
}

/** Returns the next bytes of the object, which may be in pooled buffers. */
type Take = (bytes: number) => AsyncIterable<Uint8Array>;

/** How the saved bytes are encrypted. */
type Saved = Pick<ObjectDetails, "encryption">;

/** Replaces a version's lost blobs. It keeps its id, position and lock, so the data must be identical. */
export class LostData {
  private readonly options: LostDataOptions;

  constructor(options: LostDataOptions) {
    this.options = options;
  }

  /** Rejects with KEY_MISMATCH if the version had other bytes, and with PRECONDITION_FAILED if it has ended. */
  async restore(id: string, take: Take, signal: AbortSignal, saved?: Saved): Promise<void> {
    const { metastore, replicator } = this.options;
    const version = await replicator.read(() => metastore.table.version(id), { what: "the version" });
    if (!isLiveObject(version)) throw ended();
    const { parts: former, rewrite, encryption } = version.details;
    if (saved && rewrite && encryption && saved.encryption?.hashes !== encryption.hashes) {
      const source = this.decrypting(version, saved, take);
      return this.options.reencryption.rewrite(version, { ...source, keyId: encryption.key, signal });
    }
    const check = new PartsCheck(version.details);
    const parts: ObjectPart[] = [];
    for (const part of former) {
      const chunks = check.observe(take(storedSize(version, part)));
      const isThere = former.length > 1 && (await this.isReadable(part, signal));
      if (isThere) await discardChunks(chunks);
      parts.push(isThere ? part : await this.store(version, part, chunks, signal));
    }
    check.verify();
    const store = async () => {
      if (!(await metastore.write("replaceParts", id, former, parts))) throw ended();
    };
    await replicator.write({ needs: "current", store });
  }

  /** Reads a backup that was made before the version was re-encrypted. */
  private decrypting(version: ObjectVersion, { encryption }: Saved, take: Take) {
    const { keyring } = this.options;
    if (encryption && keyring.stateOf(encryption.key) !== "present") {
      throw new CaskError(
        "BAD_REQUEST",
        `it was saved with the key ${encryption.key}: add that to CASK_ENCRYPTION_KEYS`,
      );
    }
    const cipher = encryption && keyring.master(encryption.key).cipher;
    const check = new PartsCheck(keyring.reveal(version).details);
    const read = ({ sizeBytes: plainBytes }: ObjectPart) =>
      check.observe(cipher ? cipher.decryptChunks(take(encryptedSize(plainBytes)), { plainBytes }) : take(plainBytes));
    return { read, verify: () => check.verify() };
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
    const { sha1, encryption } = version.details;
    const own = { ...footerFieldsOf(version), nonce: hash("sha1", part.key) };
    const { put } = this.options;
    const body = { chunks, sizeBytes: storedSize(version, part), expected: undefined, complete: async () => undefined };
    using received = await put.receive({ ...body, isOfAnySize: true });
    const content = { sha1: received.sha1, sizeBytes: received.sizeBytes };
    if (sha1 !== "" && sha1 !== content.sha1) throw otherBytes();
    const footer = encodeFooter({ ...own, ...content, sizeBytes: part.sizeBytes, encryption });
    const stored = await put.store(await received.seal(footer), { signal });
    if (!stored.success) throw tooFewReplicas(stored);
    return { ...part, key: stored.key, blobBytes: content.sizeBytes + footer.length, fingerprint: undefined };
  }
}

/** A multipart ETag is made from the MD5s of the parts, or from their SHA-1s if they came through /files/. */
class PartsCheck {
  private readonly details: ObjectDetails;
  private readonly ofParts = [createHash("md5"), createHash("md5")];

  constructor(details: ObjectDetails) {
    this.details = details;
  }

  async *observe(part: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    const hashes = [createHash("md5"), createHash("sha1")];
    yield* observed(part, hashes);
    for (const [i, each] of hashes.entries()) this.ofParts[i]?.update(each.digest());
  }

  verify(): void {
    const { sha1, etag = "" } = this.details;
    if (sha1 === "" && !this.ofParts.some((each) => etag.startsWith(`${each.digest("hex")}-`))) throw otherBytes();
  }
}

function storedSize({ details }: ObjectVersion, { sizeBytes }: ObjectPart): number {
  return details.encryption ? encryptedSize(sizeBytes) : sizeBytes;
}

function ended(): CaskError {
  return new CaskError("PRECONDITION_FAILED", "the version was deleted or has changed meanwhile");
}

function otherBytes(): CaskError {
  return new CaskError("KEY_MISMATCH", "the lost version had different content from the saved one");
}
