import { createCipheriv, createDecipheriv, createSecretKey, type KeyObject } from "node:crypto";
import type { Random } from "../../../core/random.ts";
import { Cipher } from "../../../model/encryption/cipher.ts";
import { CONTENTS, contentAt, contentPath } from "../contents.ts";

/** Ends the name of each encrypted file. Releases before 0.8 therefore take them for the files of other programs. */
export const SUFFIX = ".sealed";

/** AES Key Wrap with Padding, and its constant from RFC 5649. It is deterministic, so a content has only one name. */
const KEY_WRAP = "id-aes256-wrap-pad";
const KEY_WRAP_IV = Buffer.from("a65959a6", "hex");

/** A wrapped SHA-1 has 64 digits, and a wrapped SHA-256 has 80. */
const WRAPPED_CONTENT = /^contents\/([0-9a-f]{2})\/(\1(?:[0-9a-f]{62}|[0-9a-f]{78}))$/;

/** The random key of an encrypted target. It encrypts the files, and the hashes in their paths. */
export class TargetKey {
  private readonly cipher: Cipher;
  private readonly namesKey: KeyObject;

  constructor(secret: Uint8Array) {
    this.cipher = new Cipher(secret);
    this.namesKey = createSecretKey(this.cipher.derive("", "cask backup names"));
  }

  /** The path is the associated data, so that no file can take the place of another. */
  encrypt(path: string, chunks: AsyncIterable<Uint8Array>, random: Random): AsyncIterable<Uint8Array> {
    return this.cipher.encryptChunks(chunks, random, `cask backup file ${path}`);
  }

  /** Throws INTERNAL if the file was changed, cut short, or written for another path. */
  decrypt(path: string, chunks: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
    return this.cipher.decryptStream(chunks, `cask backup file ${path}`);
  }

  /** Returns where the target keeps a file. Paths other than those of contents have only times and random ids. */
  storedPathOf(path: string): string {
    const hash = contentAt(path);
    if (!hash) return path + SUFFIX;
    const wrapped = createCipheriv(KEY_WRAP, this.namesKey, KEY_WRAP_IV).update(hash, "hex");
    return contentPath(wrapped.toString("hex")) + SUFFIX;
  }

  /** The inverse of `storedPathOf`. Returns null for a file that is not encrypted, and for a content of another key. */
  pathOf(storedPath: string): string | null {
    if (!storedPath.endsWith(SUFFIX)) return null;
    const path = storedPath.slice(0, -SUFFIX.length).replaceAll("\\", "/");
    if (!path.startsWith(CONTENTS)) return path;
    const [, , wrapped] = WRAPPED_CONTENT.exec(path) ?? [];
    if (wrapped === undefined) return null;
    try {
      const hash = createDecipheriv(KEY_WRAP, this.namesKey, KEY_WRAP_IV).update(wrapped, "hex");
      return contentPath(hash.toString("hex"));
    } catch (_notAuthentic) {
      return null;
    }
  }
}
