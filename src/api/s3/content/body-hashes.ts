import { HASH_POOL } from "../../../core/hashing/hash-pool.ts";
import type { UploadBody } from "../../../dht/replica/staged-upload.ts";
import { alsoReadBy } from "../../../dht/replica/upload-buffers.ts";
import { observed } from "../../http/transfer/upload.ts";

export interface HashedBody {
  readonly body: UploadBody;
  /** Returns the body's digest in hexadecimal. Call it only after the body was read. */
  readonly digestOf: (algorithm: string) => Promise<string>;
}

/** Returns the same body, which is hashed while it is read. */
export function hashedBody(
  body: UploadBody & { readonly sizeBytes: number | undefined },
  algorithms: ReadonlySet<string>,
  pool = HASH_POOL,
): HashedBody {
  const hashes = [...algorithms].map((algorithm) => [algorithm, pool.open(algorithm, body.sizeBytes)] as const);
  const update = (bytes: Uint8Array) => Promise.all(hashes.map(([, hash]) => hash.update(bytes)));
  let digests: Map<string, Promise<string>> | undefined;
  const end = () => (digests ??= new Map(hashes.map(([algorithm, hash]) => [algorithm, hash.digest()])));
  async function* each(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    try {
      yield* alsoReadBy(update, chunks);
    } finally {
      // Finish the digests even if the body broke off, so that the hash threads release their state.
      for (const digest of end().values()) digest.catch(() => undefined);
    }
  }
  return {
    body: "whole" in body ? observed(body, update) : { chunks: each(body.chunks) },
    digestOf: (algorithm) => end().get(algorithm) as Promise<string>,
  };
}
