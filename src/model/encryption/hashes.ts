/** An encrypted object's hashes are encrypted too, because they would let a thief guess short content. */

import type { Random } from "../../core/random.ts";
import {
  etagOf,
  type ObjectDetails,
  type ObjectPart,
  type ObjectVersion,
  type Version,
} from "../metadata/object-version.ts";
import { type Cipher, encryptedSize } from "./cipher.ts";

/** Takes the place of the master key id for customer-provided keys (SSE-C). */
export const CUSTOMER_KEY = "client";

export type Hashes = Pick<ObjectDetails, "sha1" | "etag" | "checksums">;

export function hasCustomerKey({ details }: { readonly details: Pick<ObjectDetails, "encryption"> }): boolean {
  return details.encryption?.key === CUSTOMER_KEY;
}

export function needsKey(object: Version, id: string): boolean {
  return object.kind === "object" && !hasCustomerKey(object) && object.details.encryption?.key !== id;
}

export function encryptHashes(
  hashes: Hashes | readonly ObjectPart["checksum"][],
  cipher: Cipher,
  random: Random,
): string {
  return cipher.encrypt(Buffer.from(JSON.stringify(hashes)), "cask hashes", random).toString("base64");
}

/** Returns undefined for a corrupt row, which must not make a whole listing fail. */
function decrypted<T>(text: string | undefined, cipher: Cipher | undefined): T | undefined {
  if (text === undefined || !cipher) return undefined;
  try {
    return JSON.parse(cipher.decrypt(Buffer.from(text, "base64"), "cask hashes").toString());
  } catch (_damaged) {
    return undefined;
  }
}

/** Decrypts the hashes. Without a cipher the SHA-1 is unknown. Then, and with SSE-C, the ETag is the ciphertext's. */
export function withPlainHashes(details: ObjectDetails, cipher: Cipher | undefined): ObjectDetails {
  const hashes = decrypted<Hashes>(details.encryption?.hashes, cipher);
  if (!hashes) return { ...details, sha1: "", etag: etagOf({ details }) };
  const ofParts = decrypted<(string | null)[]>(details.parts[0]?.allChecksums, cipher);
  const parts = ofParts
    ? details.parts.map((part, i) => ({ ...part, checksum: ofParts[i] ?? undefined }))
    : details.parts;
  const etag = hasCustomerKey({ details }) ? etagOf({ details }) : (hashes.etag ?? hashes.sha1);
  return { ...details, ...hashes, etag, parts };
}

/** Returns an object with the sizes of its ciphertext, for work that needs no key. */
export function asStored<Entry extends Pick<ObjectVersion, "sizeBytes" | "details">>(object: Entry): Entry {
  if (!object.details.encryption) return object;
  const parts = object.details.parts.map((part) => ({ ...part, sizeBytes: encryptedSize(part.sizeBytes) }));
  const sizeBytes = parts.reduce((sum, part) => sum + part.sizeBytes, 0);
  return { ...object, sizeBytes, details: { ...object.details, parts } };
}
