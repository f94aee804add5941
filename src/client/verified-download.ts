import { CaskError } from "../core/errors.ts";
import { createSha1 } from "./sha1.ts";

/** A download that breaks is continued this often without a further byte. */
const CONTINUATIONS = 5;

export interface DownloadOptions {
  /** The hash of the whole content, 40 hexadecimal digits, or null if it is unknown. */
  readonly sha1: string | null;
  /** Requests the rest from another node. Resolves with null if the object has changed. */
  readonly continueAt: (offset: number) => Promise<Response | null>;
}

/**
 * Returns a response with the same headers. Its body is continued from another node if the
 * connection breaks, and fails at the end with CORRUPT if the hash is wrong.
 */
export function verifiedDownload(response: Response, options: DownloadOptions): Response {
  const { status, headers, body } = response;
  if (!body) return response;
  const closing = new AbortController();
  const chunks = chunksOf(response, options, closing.signal);
  return new Response(streamOf(chunks, closing), { status, headers });
}

async function* chunksOf(
  first: Response,
  { sha1, continueAt }: DownloadOptions,
  closing: AbortSignal,
): AsyncGenerator<Uint8Array> {
  const sizeBytes = Number(first.headers.get("content-length") ?? Number.NaN);
  const hash = sha1 === null ? null : createSha1();
  let response = first;
  let offset = 0;
  for (let continuations = 0; ; continuations++) {
    try {
      for await (const chunk of readAll(response, closing)) {
        hash?.update(chunk);
        offset += chunk.length;
        continuations = 0;
        yield chunk;
      }
      break;
    } catch (error) {
      if (continuations === CONTINUATIONS || Number.isNaN(sizeBytes)) throw error;
      const rest = await continueAt(offset);
      if (!rest) throw new CaskError("PEER_FAILED", "the connection broke, and the object has changed since", error);
      response = rest;
    }
  }
  if (hash && hash.digest() !== sha1) throw new CaskError("CORRUPT", "the received bytes do not match the hash");
}

/** Some browsers can't iterate over streams. */
async function* readAll({ body }: Response, closing: AbortSignal): AsyncGenerator<Uint8Array> {
  const reader = (body as ReadableStream<Uint8Array>).getReader();
  const cancel = () => reader.cancel().catch(() => undefined); // it may have failed already
  closing.addEventListener("abort", cancel, { once: true });
  try {
    if (closing.aborted) return;
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return;
      yield value;
    }
  } finally {
    closing.removeEventListener("abort", cancel);
    await cancel();
  }
}

/**
 * Wraps chunks in a web stream. Cancelling it aborts `closing`, because the generator alone would wait for a pending
 * read.
 */
function streamOf(chunks: AsyncGenerator<Uint8Array>, closing: AbortController): ReadableStream<Uint8Array> {
  return new ReadableStream<Uint8Array>({
    async pull(controller) {
      const { done, value } = await chunks.next();
      if (done) controller.close();
      else controller.enqueue(value);
    },
    cancel() {
      closing.abort();
    },
  });
}
