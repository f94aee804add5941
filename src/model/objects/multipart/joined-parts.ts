/** Derives the details of a multipart object from its parts. */
import { createHash } from "node:crypto";
import type { Random } from "../../../core/random.ts";
import { encryptHashes } from "../../encryption/hashes.ts";
import type { ContentKey } from "../../encryption/keyring.ts";
import { etagOf, type ObjectDetails, type ObjectPart } from "../../metadata/object-version.ts";

type Part = { readonly details: Pick<ObjectDetails, "parts" | "sha1" | "etag" | "checksums"> };

type Content = Pick<ObjectDetails, "parts" | "etag" | "checksums" | "encryption">;

export function contentOfParts(
  parts: readonly Part[],
  checksums: ObjectDetails["checksums"],
  etag = etagOfParts(parts),
): Content {
  return { ...(checksums && { checksums }), parts: parts.flatMap((part) => blobsWithChecksum(part, checksums)), etag };
}

/** `rows`: the parts with their ciphertext hashes. Without an encryption key, the upload's hashes stay as they are. */
export function encryptedContent(
  { parts, ...hashes }: Content,
  rows: readonly Part[],
  key: ContentKey | undefined,
  random: Random,
): Content {
  const stored = contentOfParts(rows, undefined);
  if (!key) return stored;
  const ofParts = parts.map(({ checksum }) => checksum);
  const allChecksums = hashes.checksums && encryptHashes(ofParts, key.cipher, random);
  return {
    ...stored,
    parts: stored.parts.map((part, i) => (i === 0 ? { ...part, allChecksums } : part)),
    encryption: { ...key.label, hashes: encryptHashes({ sha1: "", ...hashes }, key.cipher, random) },
  };
}

/** Keeps the checksum of the part if the object has one of the same kind. */
function blobsWithChecksum({ details }: Part, ofObject: ObjectDetails["checksums"] = {}): ObjectPart[] {
  const checksum = Object.entries(details.checksums ?? {}).find(([kind]) => kind in ofObject)?.[1];
  return details.parts.map((blob) => ({ ...blob, checksum }));
}

/** Returns a multipart ETag as S3 computes it: the MD5 of the parts' MD5s, and the number of parts. */
function etagOfParts(parts: readonly Part[]): string {
  const hash = createHash("md5").update(parts.map(etagOf).join(""), "hex");
  return `${hash.digest("hex")}-${parts.length}`;
}
