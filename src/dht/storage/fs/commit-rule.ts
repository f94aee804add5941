import { CaskError } from "../../../core/errors.ts";
import { type Key, KeyHasher } from "../../../core/key.ts";
import type { CommitOutcome } from "../backend.ts";

/** How a stored replica compares with the bytes that are being committed under the same key. */
export type Comparison = "absent" | "equal" | "other" | "corrupt";

interface CommitActions {
  place(): Promise<void>;
  /** Makes sure that the equal replica is durable. Omitted if it certainly is. */
  confirm?(): Promise<void>;
  replace(): Promise<void>;
}

/** The rule for commits, which is the same for every backend. */
export async function commitOver(key: Key, found: Comparison, actions: CommitActions): Promise<CommitOutcome> {
  switch (found) {
    case "absent":
      await actions.place();
      return "stored";
    case "equal":
      await actions.confirm?.();
      return "known";
    case "corrupt":
      await actions.replace();
      return "replaced";
    case "other":
      throw new CaskError(
        "KEY_COLLISION",
        `different bytes with the same hash are already stored under ${key}; they were kept`,
      );
  }
}

export async function compare(
  key: Key,
  stored: { readonly sizeBytes: number; chunks(): AsyncIterable<Uint8Array> },
  staged: { readonly sizeBytes: number; read(): AsyncIterable<Uint8Array> },
): Promise<"equal" | "other" | "corrupt"> {
  if (stored.sizeBytes === staged.sizeBytes && (await sameBytes(stored.chunks(), staged.read()))) return "equal";
  const hasher = new KeyHasher();
  for await (const chunk of stored.chunks()) hasher.update(chunk);
  return hasher.digest() === key ? "other" : "corrupt";
}

/** Compares two streams of equal length, regardless of their chunks. */
async function sameBytes(one: AsyncIterable<Uint8Array>, two: AsyncIterable<Uint8Array>): Promise<boolean> {
  const other = two[Symbol.asyncIterator]();
  let rest: Uint8Array = new Uint8Array(0);
  try {
    for await (let chunk of one) {
      while (chunk.length > 0) {
        if (rest.length === 0) {
          const next = await other.next();
          if (next.done) return false;
          rest = next.value;
        }
        const length = Math.min(chunk.length, rest.length);
        if (Buffer.compare(chunk.subarray(0, length), rest.subarray(0, length)) !== 0) return false;
        chunk = chunk.subarray(length);
        rest = rest.subarray(length);
      }
    }
    return true;
  } finally {
    await other.return?.();
  }
}
