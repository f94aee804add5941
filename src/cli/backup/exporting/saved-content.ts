import { createReadStream } from "node:fs";
import { CaskError, hasCode } from "../../../core/errors.ts";
import { type Cipher, plainSize } from "../../../model/encryption/cipher.ts";
import { CUSTOMER_KEY } from "../../../model/encryption/hashes.ts";
import type { Keyring } from "../../../model/encryption/keyring.ts";
import { algorithmOf, contentAt, contentPath, hashOfChunks, readContent } from "../contents.ts";
import type { SavedBlob, SavedObject } from "../lines.ts";
import { paced, type Rate } from "../streams/paced.ts";
import type { Target } from "../targets/target.ts";

export interface ContentSource {
  readonly target: Target;
  readonly keyring: Keyring;
  readonly rate: Rate;
}

interface Part {
  /** The hash of the stored bytes, which are ciphertext for an encrypted object. */
  readonly hash: string;
  /** The size of the plaintext. Snapshots record none for a standalone blob. */
  readonly plainBytes?: number;
}

/** The plaintext of an object or blob in a backup. */
export class SavedContent {
  private readonly source: ContentSource;
  private readonly parts: readonly Part[];
  private readonly cipher: Cipher | undefined;
  private readonly isBlob: boolean;

  /** Throws if its encryption key is missing. */
  constructor(source: ContentSource, saved: SavedObject | SavedBlob) {
    this.source = source;
    this.isBlob = saved.kind === "blob";
    this.cipher =
      saved.kind === "current" && saved.file.encryption
        ? cipherOf(saved.file.encryption.key, source.keyring)
        : undefined;
    this.parts =
      saved.kind === "blob"
        ? [{ hash: saved.blob }]
        : saved.contents.map(([hash, bytes]) => ({ hash, plainBytes: this.cipher ? plainSize(bytes) : bytes }));
    if (!this.parts.every(({ hash }) => contentAt(contentPath(hash))))
      throw new CaskError("CORRUPT", "the snapshot has an invalid hash for it");
  }

  /** The bytes are verified only when this has ended without an error. */
  async *read(parts = this.parts): AsyncGenerator<Uint8Array> {
    for (const { hash, plainBytes = 0 } of parts) {
      const stored = paced(readContent(this.source.target, hash), this.source.rate);
      try {
        yield* this.cipher ? this.cipher.decryptChunks(stored, { plainBytes }) : stored;
      } catch (error) {
        if (!hasCode(error, "INTERNAL")) throw error;
        throw new CaskError("CORRUPT", `${contentPath(hash)} is damaged: it can't be decrypted`, error);
      }
    }
  }

  /** Whether a file on disk has exactly this content. */
  async isIn(file: string, sizeBytes: number): Promise<boolean> {
    if (this.parts.reduce((sum, { plainBytes = sizeBytes }) => sum + plainBytes, 0) !== sizeBytes) return false;
    let start = 0;
    for (const part of this.parts) {
      const { plainBytes = sizeBytes } = part;
      const inFile = plainBytes === 0 ? [] : createReadStream(file, { start, end: start + plainBytes - 1 });
      if (!(await this.isPart(inFile, part))) return false;
      start += plainBytes;
    }
    return true;
  }

  /** Reads the target only if the part's hash is that of ciphertext, or a SHA-1 that another object may have too. */
  private async isPart(chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>, part: Part): Promise<boolean> {
    const algorithm = algorithmOf(part.hash);
    const isHashProof = this.isBlob || (!this.cipher && algorithm === "sha256");
    if (isHashProof) return (await hashOfChunks(chunks, algorithm)) === part.hash;
    return (await hashOfChunks(chunks, "sha256")) === (await hashOfChunks(this.read([part]), "sha256"));
  }
}

function cipherOf(id: string, keyring: Keyring): Cipher {
  if (keyring.stateOf(id) === "present") return keyring.master(id).cipher;
  const advice =
    id === CUSTOMER_KEY
      ? "a customer-provided key (SSE-C): restore it to a server, and download it with that key"
      : `the master key ${id}: put that key in CASK_ENCRYPTION_KEYS`;
  throw new CaskError("BAD_REQUEST", `it is encrypted with ${advice}`);
}
