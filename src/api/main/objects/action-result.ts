/**
 * Finds the blobs that Bazel's action results refer to. The messages are ActionResult, Tree and Directory of
 * build.bazel.remote.execution.v2; everything else in them is skipped.
 */

/** `tree` and `directory` name further blobs. */
type Kind = "result" | "tree" | "directory" | "blob";

interface DigestField {
  /** The field numbers that lead through nested messages to a digest. */
  readonly path: readonly number[];
  readonly refersTo: Kind;
}

/** Where each kind of message has its digests. */
const DIGESTS: Readonly<Record<Kind, readonly DigestField[]>> = {
  result: [
    { path: [2, 2], refersTo: "blob" }, // output_files
    { path: [6], refersTo: "blob" }, // stdout_digest
    { path: [8], refersTo: "blob" }, // stderr_digest
    { path: [3, 3], refersTo: "tree" }, // output_directories
    { path: [3, 5], refersTo: "directory" },
  ],
  tree: [
    { path: [1, 1, 2], refersTo: "blob" }, // files of the root
    { path: [2, 1, 2], refersTo: "blob" }, // files of its children
  ],
  directory: [
    { path: [1, 2], refersTo: "blob" },
    { path: [2, 2], refersTo: "directory" },
  ],
  blob: [],
};

/** An action result that refers to more blobs than this counts as a cache miss. */
const BLOBS_MAX_COUNT = 200_000;

/** Matches the hexadecimal hash of any digest function. */
const HASH = /^[0-9a-f]{32,128}$/;

/**
 * Returns the hashes of all blobs that a result names, or null if a tree or directory is missing.
 * Entries that other tools store under the same names are no such messages, and name nothing.
 * `read`: returns a blob, or null.
 */
export async function blobsOf(
  result: Uint8Array,
  read: (hash: string) => Promise<Uint8Array | null>,
): Promise<ReadonlySet<string> | null> {
  const hashes = new Set<string>();
  const open = digestsIn("result", result) ?? [];
  for (const { hash, refersTo } of open) {
    if (hashes.has(hash)) continue;
    hashes.add(hash);
    if (refersTo === "blob") continue;
    const message = await read(hash);
    const named = message && digestsIn(refersTo, message);
    if (!named || open.length + named.length > BLOBS_MAX_COUNT) return null;
    for (const digest of named) open.push(digest); // the loop continues with them
  }
  return hashes;
}

interface Digest {
  readonly hash: string;
  readonly refersTo: Kind;
}

/** Returns null if the bytes are no such message. Clients don't upload empty blobs, so these are left out. */
function digestsIn(kind: Kind, message: Uint8Array): Digest[] | null {
  const digests: Digest[] = [];
  try {
    for (const { path, refersTo } of DIGESTS[kind]) {
      for (const digest of messagesAt(message, path)) {
        const fields = [...fieldsOf(digest)];
        const hash = Buffer.from(fields.find(({ number }) => number === 1)?.bytes ?? []).toString("latin1");
        const sizeBytes = fields.find(({ number }) => number === 2)?.value ?? 0;
        if (sizeBytes === 0) continue;
        if (!HASH.test(hash)) return null;
        digests.push({ hash, refersTo });
      }
    }
    return digests;
  } catch (error) {
    if (error instanceof RangeError) return null;
    throw error;
  }
}

function* messagesAt(message: Uint8Array, [next, ...rest]: readonly number[]): Generator<Uint8Array> {
  if (next === undefined) return yield message;
  for (const { number, bytes } of fieldsOf(message)) if (number === next && bytes) yield* messagesAt(bytes, rest);
}

interface Field {
  readonly number: number;
  readonly value?: number;
  readonly bytes?: Uint8Array;
}

/** Decodes a message of Protocol Buffers. Throws RangeError if it is none. */
function* fieldsOf(message: Uint8Array): Generator<Field> {
  let at = 0;
  const skip = (length: number) => {
    at += length;
    if (at > message.length) throw new RangeError("the message ends early");
  };
  const varint = () => {
    let value = 0;
    for (let factor = 1; factor <= 2 ** 63; factor *= 128) {
      skip(1);
      const byte = message[at - 1] as number;
      value += (byte & 127) * factor;
      if (byte < 128) return value;
    }
    throw new RangeError("the number is too long");
  };
  while (at < message.length) {
    const tag = varint();
    const number = Math.floor(tag / 8);
    const type = tag % 8;
    if (number === 0) throw new RangeError("the field has no number");
    if (type === 0) yield { number, value: varint() };
    else if (type === 2) {
      const length = varint();
      skip(length);
      yield { number, bytes: message.subarray(at - length, at) };
    } else if (type === 1) skip(8);
    else if (type === 5) skip(4);
    else throw new RangeError("the field has no type");
  }
}
