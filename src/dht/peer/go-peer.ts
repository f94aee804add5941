import { LRUCache } from "lru-cache";
import type { IdleTimeout } from "../../core/async/clock.ts";
import { forEachOf } from "../../core/async/concurrently.ts";
import { CaskError, messageOf } from "../../core/errors.ts";
import { type Key, KeyHasher } from "../../core/key.ts";
import { PEER_ASK_TIMEOUT_MS, PEER_STALL_TIMEOUT_MS, WHOLE_BLOB_MAX_BYTES } from "../../core/limits.ts";
import type { Random } from "../../core/random.ts";
import type { BlobBody, BlobSource, ByteRange, PutReceipt, RemotePeer, ReplicaStatus } from "./peer.ts";
import {
  type Answer,
  header,
  PeerConnection,
  type PeerConnectionOptions,
  progressing,
  type RequestSlot,
  wholeNumber,
} from "./peer-connection.ts";
import { HEADER, PATH } from "./protocol.ts";
import { RangeFingerprints } from "./range-fingerprints.ts";

/** A Go node reveals the size of a blob only by sending all of it. */
const GO_SIZES_MAX_COUNT = 10_000;

/** Concurrent existence requests to a Go node, which accepts one key each. */
export const GO_HEADS_CONCURRENCY = 16;

export interface GoPeerOptions extends Omit<PeerConnectionOptions, "headers"> {
  /** Go nodes require the cluster secret itself. Undefined if it must not be sent. */
  readonly secret: string | undefined;
  readonly random: Pick<Random, "hex">;
}

/** A Go Cask node. It reports no volume and no sizes, hashes nothing, and syncs nothing. */
export class GoPeer extends PeerConnection implements RemotePeer {
  readonly isGo = true;
  private readonly random: Pick<Random, "hex">;
  /** Sizes of blobs that were read completely and matched their key, so they can't change. */
  private readonly sizes = new LRUCache<Key, number>({ maxSize: GO_SIZES_MAX_COUNT, sizeCalculation: () => 1 });

  constructor({ secret, random, ...options }: GoPeerOptions) {
    super({ ...options, headers: () => (secret === undefined ? {} : { [HEADER.secret]: secret }) });
    this.random = random;
  }

  /** The node files the upload under its hash, so this side completes it only if that is right. */
  put(key: Key, source: BlobSource, signal?: AbortSignal): Promise<PutReceipt> {
    return this.run(
      `POST ${key}`,
      { stallMs: PEER_STALL_TIMEOUT_MS, signal, sizeBytes: source.sizeBytes },
      async (stall) => {
        const form = formOf(source, key, `cask-${this.random.hex(16)}`);
        const body = progressing(form.chunks, source.sizeBytes, stall);
        const asked = { method: "POST", path: PATH.local, headers: form.headers, body } as const;
        const answer = await this.ask(asked, stall);
        const text = answer.body.toString("utf8");
        if (answer.statusCode !== 200) throw this.errorOf(answer, text);
        if (text.trim() !== key) {
          throw new CaskError("KEY_MISMATCH", `${this.baseUrl} filed ${key} as ${text.trim().slice(0, 60)}`);
        }
        return { store: `go:${this.uuid}`, outcome: "stored" };
      },
    );
  }

  /** Go nodes do not support ranges: the blob is hashed first, then read again and compared with that read. */
  get(key: Key, range?: ByteRange, signal?: AbortSignal): Promise<BlobBody | null> {
    return this.open(`GET ${key}`, signal, async (place) => {
      const answer = await this.fetch(key, place.stall);
      if (!answer) return null;
      const size = wholeNumber(header(answer, "content-length")) ?? this.sizes.get(key) ?? null;
      if (size !== null && !range) return this.wholeOf(answer, size, place);
      const firstRead = range && new RangeFingerprints(range);
      const { sizeBytes, bytes } = await this.measure(answer, key, place.stall, firstRead);
      if (range && range.end >= sizeBytes) throw new CaskError("BAD_RANGE", `${key} has ${sizeBytes} bytes`);
      if (bytes) return inMemory(bytes, range, place);
      const again = await this.fetch(key, place.stall);
      if (!again) return null;
      const body = this.wholeOf(again, sizeBytes, place);
      if (!range || !firstRead) return body;
      return { ...body, chunks: firstRead.verify(cutOut(body.chunks, range), key), isVerified: true };
    });
  }

  /** Sends one request per blob. Rejects if none was answered, because the node is down then. */
  has(keys: readonly Key[], signal?: AbortSignal): Promise<ReplicaStatus[]> {
    return this.run("existence", { stallMs: PEER_ASK_TIMEOUT_MS, signal }, async (stall) => {
      const statuses: ReplicaStatus[] = [];
      const failures: unknown[] = [];
      await forEachOf([...keys.entries()], GO_HEADS_CONCURRENCY, async ([i, key]) => {
        try {
          statuses[i] = await this.head(key, stall);
        } catch (error) {
          failures.push(error);
          const failure = this.failure("existence", error, stall.signal);
          statuses[i] = { state: "unknown", reason: messageOf(failure) };
        }
      });
      signal?.throwIfAborted();
      if (failures.length > 0 && failures.length === keys.length) throw failures[0];
      return statuses;
    });
  }

  digests(): Promise<never> {
    return this.lacks("digests");
  }

  keysIn(): Promise<never> {
    return this.lacks("lists of keys");
  }

  private async lacks(what: string): Promise<never> {
    throw new CaskError("NOT_BUILT", `${this.baseUrl} is a Go Cask node: it does not support ${what}`);
  }

  private async head(key: Key, stall: IdleTimeout): Promise<ReplicaStatus> {
    const answer = await this.ask({ method: "HEAD", path: PATH.localBlob(key) }, stall);
    if (answer.statusCode === 404) return { state: "absent" };
    if (answer.statusCode !== 200) return { state: "unknown", reason: `${this.baseUrl} answered ${answer.statusCode}` };
    const sizeBytes = wholeNumber(header(answer, "content-length")) ?? this.sizes.get(key) ?? null;
    return { state: "present", sizeBytes, verifiedAtMs: null, store: `go:${this.uuid}` };
  }

  private async fetch(key: Key, stall: IdleTimeout): Promise<Answer | null> {
    const answer = await this.request({ method: "GET", path: PATH.localBlob(key) }, stall);
    if (answer.statusCode === 200) return answer;
    const text = await this.readSmall(answer, stall);
    if (answer.statusCode === 404) return null;
    throw this.errorOf(answer, text);
  }

  private wholeOf(answer: Answer, sizeBytes: number, place: RequestSlot): BlobBody {
    const body = this.bodyOf(answer, sizeBytes, place);
    return { ...body, chunks: counted(body.chunks, sizeBytes, this.baseUrl) };
  }

  /** Reads a response to the end to learn its length. Keeps small ones. */
  private async measure(
    answer: Answer,
    key: Key,
    stall: IdleTimeout,
    fingerprints: RangeFingerprints | undefined,
  ): Promise<{ readonly sizeBytes: number; readonly bytes: Buffer | null }> {
    const hasher = new KeyHasher();
    let parts: Uint8Array[] | null = [];
    let sizeBytes = 0;
    for await (const chunk of answer.body as AsyncIterable<Uint8Array>) {
      stall.progress();
      hasher.update(chunk);
      fingerprints?.add(chunk, sizeBytes);
      sizeBytes += chunk.length;
      if (sizeBytes > WHOLE_BLOB_MAX_BYTES) parts = null;
      parts?.push(chunk);
    }
    const digest = hasher.digest();
    if (digest !== key)
      throw new CaskError("CORRUPT", `the replica of ${key} at ${this.baseUrl} has the hash ${digest}`);
    if (parts) return { sizeBytes, bytes: Buffer.concat(parts, sizeBytes) };
    this.sizes.set(key, sizeBytes);
    return { sizeBytes, bytes: null };
  }

  private errorOf({ statusCode }: Pick<Answer, "statusCode">, text: string): CaskError {
    const codeFromText = /read-only/.test(text) ? "READ_ONLY" : "PEER_FAILED";
    const code = statusCode === 403 ? "FORBIDDEN" : codeFromText;
    return new CaskError(code, `${this.baseUrl} answered ${statusCode}: ${text.trim().slice(0, 300)}`);
  }
}

/** Builds a form as a browser sends it. Its end is sent only if all bytes match the key. */
function formOf(source: BlobSource, key: Key, boundary: string) {
  const head = Buffer.from(
    `--${boundary}\r\nContent-Disposition: form-data; name="file"; filename="file.dat"\r\nContent-Type: application/octet-stream\r\n\r\n`,
  );
  const tail = Buffer.from(`\r\n--${boundary}--\r\n`);
  async function* chunks(): AsyncGenerator<Uint8Array> {
    const hasher = new KeyHasher();
    yield head;
    for await (const chunk of source.read()) {
      hasher.update(chunk);
      yield chunk;
    }
    if (hasher.digest() !== key)
      throw new CaskError("KEY_MISMATCH", `the bytes to be sent as ${key} do not match that hash`);
    yield tail;
  }
  const headers = {
    // Without it, the receiver could take an interrupted body for a complete one.
    "content-length": String(head.length + source.sizeBytes + tail.length),
    "content-type": `multipart/form-data; boundary=${boundary}`,
  };
  return { headers, chunks: chunks() };
}

function inMemory(bytes: Buffer, range: ByteRange | undefined, { leave }: RequestSlot): BlobBody {
  leave(); // everything has arrived
  const part = range ? bytes.subarray(range.start, range.end + 1) : bytes;
  return {
    sizeBytes: bytes.length,
    isVerified: true,
    chunks: (async function* () {
      if (part.length > 0) yield part;
    })(),
    close: () => undefined,
    hashed: async () => undefined,
  };
}

/** A chunked body does not announce its length. */
async function* counted(
  chunks: AsyncIterable<Uint8Array>,
  sizeBytes: number,
  from: string,
): AsyncGenerator<Uint8Array> {
  let received = 0;
  for await (const chunk of chunks) {
    received += chunk.length;
    if (received > sizeBytes) break;
    yield chunk;
  }
  if (received !== sizeBytes)
    throw new CaskError("PEER_FAILED", `${from} did not send ${sizeBytes} bytes as announced`);
}

async function* cutOut(chunks: AsyncIterable<Uint8Array>, { start, end }: ByteRange): AsyncGenerator<Uint8Array> {
  let at = 0;
  for await (const chunk of chunks) {
    const part = chunk.subarray(Math.max(0, start - at), Math.max(0, end + 1 - at));
    at += chunk.length;
    if (part.length > 0) yield part;
    if (at > end) return;
  }
}
