import { createCipheriv, createDecipheriv, createSecretKey, hkdfSync, type KeyObject } from "node:crypto";
import { CaskError } from "../../../core/errors.ts";
import type { Random } from "../../../core/random.ts";
import { Refused } from "../codec/refused.ts";

/** Used from protocol 2 on. Version 0 is rejected: docs/internals/decisions/030. */
const VERSION = 1;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;

export const ENCRYPTION_OVERHEAD_BYTES = 1 + NONCE_BYTES + TAG_BYTES;

/** Format: version, nonce, ciphertext, tag. There is no type byte. */
export function encrypt(keyring: Keyring, plain: Uint8Array, additional: Uint8Array, random: Random): Buffer {
  const nonce = Buffer.from(random.hex(NONCE_BYTES), "hex");
  return Buffer.concat([Uint8Array.of(VERSION), nonce, keyring.seal(plain, nonce, additional)]);
}

/** Throws Refused: `short`, `version`, or `key` (none fits, or it was modified). */
export function decrypt(keyring: Keyring, sealed: Uint8Array, additional: Uint8Array): Buffer {
  const version = sealed[0];
  if (version !== undefined && version !== VERSION)
    throw new Refused("version", `unsupported encryption version ${version}`);
  if (sealed.length < ENCRYPTION_OVERHEAD_BYTES)
    throw new Refused("short", `payload is too small to decrypt: ${sealed.length}`);
  const plain = keyring.open(sealed.subarray(1 + NONCE_BYTES), sealed.subarray(1, 1 + NONCE_BYTES), additional);
  if (plain === null) throw new Refused("key", "no installed keys could decrypt the message");
  return plain;
}

type Algorithm = "aes-128-gcm" | "aes-192-gcm" | "aes-256-gcm";

const ALGORITHMS: Readonly<Record<number, Algorithm>> = { 16: "aes-128-gcm", 24: "aes-192-gcm", 32: "aes-256-gcm" };

interface Key {
  readonly algorithm: Algorithm;
  readonly key: KeyObject;
}

/** The first key encrypts and all of them decrypt, so that they can be replaced node by node. */
export class Keyring {
  private keys: readonly [Key, ...Key[]];

  /** Each key has 16, 24 or 32 bytes. Throws BAD_CONFIG. */
  constructor(keys: readonly Uint8Array[]) {
    this.keys = importKeys(keys);
  }

  /** Replaces all keys. Throws BAD_CONFIG. */
  renew(keys: readonly Uint8Array[]): void {
    this.keys = importKeys(keys);
  }

  /** Returns ciphertext and tag. `nonce`: 12 bytes, never used twice with a key. */
  seal(plain: Uint8Array, nonce: Uint8Array, additional: Uint8Array): Buffer {
    const [{ algorithm, key }] = this.keys;
    const cipher = createCipheriv(algorithm, key, nonce, { authTagLength: TAG_BYTES });
    cipher.setAAD(additional);
    const text = cipher.update(plain);
    cipher.final();
    return Buffer.concat([text, cipher.getAuthTag()]);
  }

  /** Returns null if no key fits or the bytes were modified. */
  open(sealed: Uint8Array, nonce: Uint8Array, additional: Uint8Array): Buffer | null {
    for (const key of this.keys) {
      const plain = openWith(key, sealed, nonce, additional);
      if (plain) return plain;
    }
    return null;
  }
}

/** Packets contain neither the secret nor anything that reveals it. */
export function deriveGossipKey(secret: string): Buffer {
  return Buffer.from(hkdfSync("sha256", secret, "", "cask gossip encryption v1", 32));
}

function importKeys(keys: readonly Uint8Array[]): readonly [Key, ...Key[]] {
  const [first, ...others] = keys.map(importKey);
  if (first) return [first, ...others];
  throw new CaskError("BAD_CONFIG", "gossip encryption is on, but there is no key");
}

function importKey(bytes: Uint8Array): Key {
  const algorithm = ALGORITHMS[bytes.length];
  if (!algorithm) throw new CaskError("BAD_CONFIG", `a gossip key has 16, 24 or 32 bytes, not ${bytes.length}`);
  return { algorithm, key: createSecretKey(bytes) };
}

function openWith({ algorithm, key }: Key, sealed: Uint8Array, nonce: Uint8Array, additional: Uint8Array) {
  const end = sealed.length - TAG_BYTES;
  const decipher = createDecipheriv(algorithm, key, nonce, { authTagLength: TAG_BYTES });
  decipher.setAAD(additional);
  decipher.setAuthTag(sealed.subarray(end));
  const plain = decipher.update(sealed.subarray(0, end));
  try {
    decipher.final();
    return plain;
  } catch (_error) {
    return null; // `final` throws only if the tag is wrong
  }
}
