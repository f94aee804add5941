import { CaskError, hasCode } from "../core/errors.ts";
import type { NodeRequests } from "./node-requests.ts";
import { bodyOf, chunksOf, type Source, type UploadOptions, upload, viewOf } from "./upload.ts";

export const PART_BYTES = 16 * 2 ** 20;
export const PARTS_MAX_COUNT = 10_000;
/** Parts grow to about this share of the bytes before them, so that 10,000 parts hold any object. */
const PART_SHARE = 1 / 1_000;
const ABORT_TIMEOUT_MS = 5_000;

type Headers = Readonly<Record<string, string>>;

export interface PartsOptions extends UploadOptions {
  readonly path: string;
  /** Nodes to ask first. */
  readonly first: readonly string[];
  /** Headers with the type and the metadata of the object. */
  readonly details: Headers;
  /** Headers such as `if-match`. */
  readonly condition: Headers;
}

/** Cuts content into parts. Each part is valid until the next one is asked for, because they share one buffer. */
async function* partsOf(source: Source): AsyncGenerator<Uint8Array> {
  let buffer = new Uint8Array(PART_BYTES);
  let filled = 0;
  let total = 0;
  for await (const chunk of chunksOf(source)) {
    for (let rest = chunk; rest.length > 0;) {
      if (filled === buffer.length) {
        yield buffer;
        total += filled;
        filled = 0;
        if (total * PART_SHARE >= 2 * buffer.length) buffer = new Uint8Array(2 * buffer.length);
      }
      const taken = rest.subarray(0, buffer.length - filled);
      buffer.set(taken, filled);
      filled += taken.length;
      rest = rest.subarray(taken.length);
    }
  }
  yield buffer.subarray(0, filled);
}

/**
 * Stores an object by multipart upload. Each part is verified, and repeated on another node if necessary. `whole`
 * stores content that is smaller than one part.
 */
export async function uploadInParts<T>(
  requests: NodeRequests,
  source: Source,
  options: PartsOptions,
  whole?: (bytes: Uint8Array) => Promise<T>,
): Promise<T> {
  const { first, signal, onProgress } = options;
  const parts = new PartsUpload(options.path, first);
  // `maxBytes` is halved until the nodes accept it: clients don't know `CASK_MAX_UPLOAD_SIZE`.
  let count = 0;
  let storedBytes = 0;
  let maxBytes = Number.POSITIVE_INFINITY;
  const sending = {
    request: { method: "PUT", first },
    hashIn: ({ sha1 }: { sha1: string }) => sha1,
    onProgress: (bytes: number) => onProgress?.(storedBytes + bytes),
    ...(signal && { signal }),
  };
  const add = async (bytes: Uint8Array) => {
    for (let rest = bytes; rest.length > 0;) {
      checkPartCount(count + 1);
      const part = rest.subarray(0, maxBytes);
      try {
        await parts.store(count, (path) => upload(requests, path, { ...sending, content: viewOf(part) }));
        count++;
        storedBytes += part.length;
        rest = rest.subarray(part.length);
      } catch (error) {
        if (!hasCode(error, "TOO_LARGE") || part.length === 1) throw error;
        maxBytes = Math.ceil(part.length / 2);
      }
    }
  };
  try {
    for await (const part of partsOf(source)) {
      if (whole && count === 0 && part.length < PART_BYTES) return await whole(part);
      await parts.begin(requests, { ...options.details, ...options.condition }, signal);
      await add(part);
    }
    return await parts.complete<T>(requests, options.condition, signal);
  } catch (error) {
    await parts.abort(requests);
    if (!hasCode(error, "NOT_FOUND")) throw error;
    throw new CaskError("NOT_FOUND", "the multipart upload was ended on the nodes: store the object again", error);
  }
}

export function checkPartCount(count: number): void {
  if (count <= PARTS_MAX_COUNT) return;
  throw new CaskError("TOO_LARGE", "the object needs more than 10,000 parts: raise CASK_MAX_UPLOAD_SIZE");
}

/** What the nodes have of one upload. After a failure, the same calls send only what is missing. */
export class PartsUpload {
  private readonly filePath: string;
  private readonly first: readonly string[];
  private readonly hashes: string[] = [];
  /** The upload's URL path, which is empty until the upload has begun. */
  private path = "";

  constructor(filePath: string, first: readonly string[] = []) {
    this.filePath = filePath;
    this.first = first;
  }

  async begin(requests: NodeRequests, headers: Headers, signal?: AbortSignal): Promise<void> {
    if (this.path) return;
    const request = { method: "POST", headers, first: this.first, signal };
    const { upload: id } = await requests.json<{ upload: string }>(`${this.filePath}?uploads`, request);
    this.path = `${this.filePath}?upload=${id}`;
  }

  /** Stores one part, whose bytes `put` sends. Returns false if the nodes had them already. */
  async store(index: number, put: (path: string) => Promise<{ sha1: string }>): Promise<boolean> {
    if (this.hashes[index]) return false;
    this.hashes[index] = (await put(`${this.path}&part=${index + 1}`)).sha1;
    return true;
  }

  /** Nodes answer a repeated request like the first one, also if it has a condition. */
  complete<T>(requests: NodeRequests, headers: Headers, signal?: AbortSignal): Promise<T> {
    const body = bodyOf(JSON.stringify({ parts: this.hashes }));
    return requests.json<T>(this.path, { method: "POST", headers, body, first: this.first, signal });
  }

  /** Frees the parts. If that fails, the nodes do it after a day. */
  async abort(requests: NodeRequests): Promise<void> {
    const request = { method: "DELETE", first: this.first, signal: AbortSignal.timeout(ABORT_TIMEOUT_MS) };
    if (this.path) await requests.send(this.path, request).catch(() => undefined);
  }
}
