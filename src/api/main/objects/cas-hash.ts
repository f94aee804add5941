import { createHash } from "node:crypto";
import { blake3 } from "@noble/hashes/blake3.js";
import { CaskError } from "../../../core/errors.ts";
import type { Upload } from "../../../dht/blobs/put.ts";
import type { BlobSource } from "../../../dht/peer/peer.ts";
import { copiesOf } from "../../../dht/replica/opened.ts";
import { observed } from "../../http/transfer/upload.ts";

/** The functions of Bazel's `--digest_function`, by the number of hexadecimal digits. */
const FUNCTIONS: Readonly<Record<number, string>> = { 40: "sha1", 64: "sha256", 96: "sha384", 128: "sha512" };

const BLAKE3_OF_EMPTY_BLOB = "af1349b9f5f9a1a6a0404dea36dcc9499bcb25c9adc112b7cc9a93cae41f3262";

/** Hashing this many bytes blocks the event loop for half a millisecond. */
const BLAKE3_STEP_BYTES = 65_536;

/** The hash of a blob in Bazel's cache, or undefined for other paths. */
export function casHashIn(path: string): string | undefined {
  const [, hash] = /(?:^|\/)cas\/([0-9a-f]+)$/.exec(path) ?? [];
  return hash !== undefined && FUNCTIONS[hash.length] !== undefined ? hash : undefined;
}

/** Whether a result of `casHashIn` is the hash of zero bytes. */
export function isHashOfEmptyBlob(hash: string): boolean {
  if (hash === createHash(FUNCTIONS[hash.length] as string).digest("hex")) return true;
  return hash === BLAKE3_OF_EMPTY_BLOB;
}

/**
 * Rejects a body with another hash. BLAKE3 has as many digits as SHA-256, and is slow without native
 * code: only a body whose SHA-256 differs is read again for it.
 */
export function checkedCasUpload(body: Upload, expected: string): Upload {
  const hash = createHash(FUNCTIONS[expected.length] as string);
  let sizeBytes = 0;
  let isEqual = false;
  const update = (bytes: Uint8Array) => {
    hash.update(bytes);
    sizeBytes += bytes.length;
  };
  const complete = async () => {
    const digests = await body.complete();
    isEqual = hash.digest("hex") === expected;
    if (!isEqual && expected.length !== 64) throw mismatch();
    return digests;
  };
  const checkStaged = async (staged: BlobSource) => {
    if (!isEqual && (await blake3Of(staged, sizeBytes)) !== expected) throw mismatch();
  };
  return { ...body, ...observed(body, update), complete, checkStaged };
}

function mismatch(): CaskError {
  return new CaskError("KEY_MISMATCH", "the body does not match the hash in its key");
}

/** Hashes the first `sizeBytes` of a staged blob. The rest is cask's footer. */
async function blake3Of(staged: BlobSource, sizeBytes: number): Promise<string> {
  const hash = blake3.create();
  let left = sizeBytes;
  for await (const chunk of copiesOf(staged.read())) {
    const bytes = chunk.subarray(0, left);
    left -= bytes.length;
    for (let at = 0; at < bytes.length; at += BLAKE3_STEP_BYTES) {
      hash.update(bytes.subarray(at, at + BLAKE3_STEP_BYTES));
      await new Promise(setImmediate);
    }
  }
  return Buffer.from(hash.digest()).toString("hex");
}
