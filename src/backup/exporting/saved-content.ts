import { createHash } from "node:crypto";
import { createReadStream } from "node:fs";
import { CaskError, hasCode } from "../../core/errors.ts";
import { CUSTOMER_KEY } from "../../encryption/hashes.ts";
import type { Keyring } from "../../encryption/keyring.ts";
import { type Cipher, plainSize } from "../../replica/cipher.ts";
import { contentAt, contentPath, readContent } from "../contents.ts";
import type { SavedBlob, SavedObject } from "../lines.ts";
import { paced, type Rate } from "../streams/paced.ts";
import type { Target } from "../target.ts";

export interface ContentSource {
  readonly target: Target;
  readonly keyring: Keyring;
  readonly rate: Rate;
}

interface Part {
  /** The hash of the stored bytes, which are ciphertext for an encrypted object. */
  readonly sha1: string;
  /** The size of the plaintext. Snapshots record none for a standalone blob. */
  readonly plainBytes?: number;
}

/** The plaintext of an object or blob in a backup. */
export class SavedContent {
  private readonly source: ContentSource;
  private readonly parts: readonly Part[];
  private readonly cipher: Cipher | undefined;

  /** Throws if its encryption key is missing. */
  constructor(source: ContentSource, saved: SavedObject | SavedBlob) {
    this.source = source;
    this.cipher =
      saved.kind === "current" && saved.file.encryption
        ? cipherOf(saved.file.encryption.key, source.keyring)
        : undefined;
    this.parts =
      saved.kind === "blob"
        ? [{ sha1: saved.blob }]
        : saved.contents.map(([sha1, bytes]) => ({ sha1, plainBytes: this.cipher ? plainSize(bytes) : bytes }));
    if (!this.parts.every(({ sha1 }) => contentAt(contentPath(sha1))))
      throw new CaskError("CORRUPT", "the snapshot has an invalid hash for it");
  }

  /** The bytes are verified only when this has ended without an error. */
  async *read(parts = this.parts): AsyncGenerator<Uint8Array> {
    for (const { sha1, plainBytes = 0 } of parts) {
      const stored = paced(readContent(this.source.target, sha1), this.source.rate);
      try {
        yield* this.cipher ? this.cipher.decryptChunks(stored, { plainBytes }) : stored;
      } catch (error) {
        if (!hasCode(error, "INTERNAL")) throw error;
        throw new CaskError("CORRUPT", `${contentPath(sha1)} is damaged: it can't be decrypted`, error);
      }
    }
  }

  /** Whether a file on disk has exactly this content. Reads the target only if the object is encrypted. */
  async isIn(file: string, sizeBytes: number): Promise<boolean> {
    if (this.parts.reduce((sum, { plainBytes = sizeBytes }) => sum + plainBytes, 0) !== sizeBytes) return false;
    let start = 0;
    for (const part of this.parts) {
      const { plainBytes = sizeBytes } = part;
      const found = await hashOf(
        plainBytes === 0 ? [] : createReadStream(file, { start, end: start + plainBytes - 1 }),
      );
      if (found !== (this.cipher ? await hashOf(this.read([part])) : part.sha1)) return false;
      start += plainBytes;
    }
    return true;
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

async function hashOf(chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): Promise<string> {
  const hash = createHash("sha1");
  for await (const chunk of chunks) hash.update(chunk);
  return hash.digest("hex");
}
