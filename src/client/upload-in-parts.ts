import { CaskError, hasCode } from "../core/errors.ts";
import type { NodeRequest, NodeRequests } from "./node-requests.ts";
import { bodyOf, chunksOf, type Source, type UploadOptions, upload, viewOf } from "./upload.ts";

const PART_BYTES = 16 * 2 ** 20;
const PARTS_MAX_COUNT = 10_000;
/** Parts grow to about this share of the bytes before them, so that 10,000 parts hold any file. */
const PART_SHARE = 1 / 1_000;
const ABORT_TIMEOUT_MS = 5_000;

type Headers = Readonly<Record<string, string>>;

export interface PartsOptions extends UploadOptions {
  readonly path: string;
  /** Nodes to ask first. */
  readonly first: readonly string[];
  /** Headers with the type and the metadata of the file. */
  readonly details: Headers;
  /** Headers such as `if-match`. */
  readonly condition: Headers;
}

/** Cuts content into parts. Each part is valid until the next one is asked for, because they share one buffer. */
async function* partsOf(source: Source): AsyncGenerator<Uint8Array> {
  let buffer = new Uint8Array(PART_BYTES);
  let [filled, total] = [0, 0];
  for await (const chunk of chunksOf(source)) {
    for (let rest = chunk; rest.length > 0; ) {
      if (filled === buffer.length) {
        yield buffer;
        [filled, total] = [0, total + filled];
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
 * Stores a file in parts. Each part is verified, and repeated on another node if necessary.
 * `whole`: stores content that is smaller than one part.
 */
export async function uploadInParts<T>(
  requests: NodeRequests,
  source: Source,
  options: PartsOptions,
  whole?: (bytes: Uint8Array) => Promise<T>,
): Promise<T> {
  let begun: PartsUpload | undefined;
  try {
    for await (const part of partsOf(source)) {
      if (whole && !begun && part.length < PART_BYTES) return await whole(part);
      begun ??= await PartsUpload.begin(requests, options);
      await begun.add(part);
    }
    return await (begun as PartsUpload).complete<T>();
  } catch (error) {
    await begun?.abort();
    if (!hasCode(error, "NOT_FOUND")) throw error;
    throw new CaskError("NOT_FOUND", "the upload in parts was ended on the nodes: store the file again", error);
  }
}

class PartsUpload {
  private readonly requests: NodeRequests;
  private readonly options: PartsOptions;
  private readonly path: string;
  private readonly hashes: string[] = [];
  private storedBytes = 0;
  /** Halved until the nodes accept it: clients don't know `CASK_MAX_UPLOAD_SIZE`. */
  private maxBytes = Number.POSITIVE_INFINITY;

  private constructor(requests: NodeRequests, options: PartsOptions, id: string) {
    this.requests = requests;
    this.options = options;
    this.path = `${options.path}?upload=${id}`;
  }

  static async begin(requests: NodeRequests, options: PartsOptions): Promise<PartsUpload> {
    const { path, first, details, condition, signal } = options;
    const request = { method: "POST", headers: { ...details, ...condition }, first, signal };
    const { upload: id } = await requests.json<{ upload: string }>(`${path}?uploads`, request);
    return new PartsUpload(requests, options, id);
  }

  async add(bytes: Uint8Array): Promise<void> {
    for (let rest = bytes; rest.length > 0; ) {
      if (this.hashes.length === PARTS_MAX_COUNT) {
        throw new CaskError("TOO_LARGE", "the file needs more than 10,000 parts: raise CASK_MAX_UPLOAD_SIZE");
      }
      const part = rest.subarray(0, this.maxBytes);
      try {
        await this.send(part);
        rest = rest.subarray(part.length);
      } catch (error) {
        if (!hasCode(error, "TOO_LARGE") || part.length === 1) throw error;
        this.maxBytes = Math.ceil(part.length / 2);
      }
    }
  }

  private async send(part: Uint8Array): Promise<void> {
    const { first, signal, onProgress } = this.options;
    const { sha1 } = await upload<{ sha1: string }>(this.requests, `${this.path}&part=${this.hashes.length + 1}`, {
      content: viewOf(part),
      request: { method: "PUT", first },
      hashIn: (stored) => stored.sha1,
      onProgress: (bytes) => onProgress?.(this.storedBytes + bytes),
      ...(signal ? { signal } : {}),
    });
    this.hashes.push(sha1);
    this.storedBytes += part.length;
  }

  /** Nodes answer a repeated request like the first one, also if it has a condition. */
  complete<T>(): Promise<T> {
    const { first, condition: headers, signal } = this.options;
    const body = bodyOf(JSON.stringify({ parts: this.hashes }));
    return this.requests.json<T>(this.path, { method: "POST", headers, body, first, signal });
  }

  /** Frees the parts. If that fails, the nodes do it after a day. */
  async abort(): Promise<void> {
    const signal = AbortSignal.timeout(ABORT_TIMEOUT_MS);
    const request: NodeRequest = { method: "DELETE", first: this.options.first, signal };
    await this.requests.send(this.path, request).catch(() => undefined);
  }
}
