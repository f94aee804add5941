import { createHash, hash } from "node:crypto";
import { CaskError } from "./errors.ts";

/** `sha1:<40 lowercase hex>`, the hash of a blob's bytes. */
export type Key = string & { readonly __key: unique symbol };

const KEY_PATTERN = /^sha1:[0-9a-f]{40}$/;

/** Parses a key from outside. Throws BAD_KEY for anything but the canonical form. */
export function parseKey(text: string): Key {
  if (!KEY_PATTERN.test(text)) {
    throw new CaskError("BAD_KEY", "not a key: expected sha1: and 40 lowercase hexadecimal digits");
  }
  return text as Key;
}

export function isKey(text: string): text is Key {
  return KEY_PATTERN.test(text);
}

/** Reads a hash as databases export it: with or without `sha1:`, in either case, and with white space around it. */
export function exportedKeyIn(text: string): Key | null {
  const plain = text.trim().toLowerCase();
  const key = plain.startsWith("sha1:") ? plain : `sha1:${plain}`;
  return isKey(key) ? key : null;
}

/** 8 digits, then the other 32 of a key, or 30 if they are split over folder names. */
const ANY_KEY = /\b((?:[0-9a-f]\/?){8})(?:[0-9a-f]\/?){30,32}/g;

/** For texts that everybody may read, because anybody who knows a key can fetch the blob. */
export function shortenKeys(text: string): string {
  return text.replaceAll(ANY_KEY, "$1…");
}

/** Returns the 40 hexadecimal digits of a key, which are its position on the ring. */
export function hexOf(key: Key): string {
  return key.slice(5);
}

export function keyOfHex(hex: string): Key {
  return parseKey(`sha1:${hex}`);
}

/** Hashes bytes incrementally. `digest()` must be called at most once. */
export class KeyHasher {
  private readonly hash = createHash("sha1");

  update(bytes: Uint8Array): void {
    this.hash.update(bytes);
  }

  digest(): Key {
    return `sha1:${this.hash.digest("hex")}` as Key;
  }
}

export function keyOfBytes(bytes: Uint8Array): Key {
  return `sha1:${hash("sha1", bytes)}` as Key;
}

export const KEY_BYTES = 20;

const DIGITS = Buffer.from("0123456789abcdef", "latin1");
const spelling = Buffer.from(`sha1:${"0".repeat(2 * KEY_BYTES)}`, "latin1");
const HEX_AT = 5;

export function writeKey(key: Key, into: Buffer, at = 0): void {
  into.write(hexOf(key), at, "hex");
}

/** Built in one buffer, because a concatenated string takes three times the memory. */
export function readKey(bytes: Uint8Array, at = 0): Key {
  for (let i = 0; i < KEY_BYTES; i++) {
    const byte = bytes[at + i] as number;
    spelling[HEX_AT + 2 * i] = DIGITS[byte >>> 4] as number;
    spelling[HEX_AT + 2 * i + 1] = DIGITS[byte & 0xf] as number;
  }
  return spelling.toString("latin1") as Key;
}
