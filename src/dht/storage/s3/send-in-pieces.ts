import { Readable } from "node:stream";
import type { S3Client } from "@aws-sdk/client-s3";
import { bodyPieces, isOnePiece } from "../../../core/body-pieces.ts";

/**
 * Makes a client write large bodies piece by piece, so that its timeouts see their progress. This happens below the
 * SDK's signing and retries, which need the whole body. `onProgress` gets the abort signal of the request that has
 * advanced.
 */
export function sendInPieces(client: S3Client, onProgress?: (signal: object) => void): void {
  const handler = client.config.requestHandler;
  const handle = handler.handle.bind(handler);
  handler.handle = (request: Parameters<typeof handle>[0], options?: { readonly abortSignal?: object }) => {
    const { body } = request;
    if (!(body instanceof Uint8Array) || isOnePiece(body)) return handle(request, options);
    function* pieces() {
      for (const piece of bodyPieces(body)) {
        yield piece;
        if (options?.abortSignal) onProgress?.(options.abortSignal);
      }
    }
    return handle({ ...request, body: Readable.from(pieces(), { objectMode: false }) }, options);
  };
}
