import type { IncomingMessage, ServerResponse } from "node:http";
import { CaskError, hasCode } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import { LOCAL_READ_TIMEOUT_MS } from "../../../core/limits.ts";
import { FRAMES_TYPE } from "../../../dht/peer/frames.ts";
import type { ByteRange } from "../../../dht/peer/peer.ts";
import { HEADER } from "../../../dht/peer/protocol.ts";
import { encodeFrames } from "../../../dht/replica/encode-frames.ts";
import type { Opened } from "../../../dht/replica/opened.ts";
import { isSmall, readVerified, verifiedChunks } from "../../../dht/replica/verify.ts";
import { parseRange } from "../../http/transfer/byte-range.ts";
import { closeSignal } from "../../http/transfer/responses.ts";
import { type Content, send, serveBlob } from "../../http/transfer/serve-content.ts";
import type { PeerContext } from "../../serving/blob-context.ts";

/**
 * Sends this node's replica, in frames if the caller accepts them. Also answers HEAD. The caller has passed `guard`.
 */
export async function getLocal(
  context: PeerContext,
  req: IncomingMessage,
  res: ServerResponse,
  key: Key,
): Promise<void> {
  // Go nodes send this content type too.
  const headers = {
    [HEADER.store]: context.backend.store,
    "content-type": "application/octet",
    "cache-control": "no-store",
  };
  const content = localContent(context, key, (name) => void res.setHeader(name, "true"));
  const stallMs = context.writeTimeoutMs;
  const acceptsFrames = req.method === "GET" && req.headers.accept?.includes(FRAMES_TYPE);
  if (!acceptsFrames) return serveBlob(req, res, { key, content, stallMs, headers, isInternal: true });

  const { opened, range } = await openRequested(content, req.headers.range, closeSignal(res)).catch(async (error) => {
    if (hasCode(error, "NOT_FOUND")) await addHolding(context, res, key);
    throw error;
  });
  const { sizeBytes } = opened;
  if (opened.kind === "whole") {
    // The receiver hashes a small blob before it passes any byte on.
    return send(res, { opened, status: 200, headers: { ...headers, "content-length": sizeBytes }, stallMs });
  }
  return send(res, {
    opened: { ...opened, chunks: encodeFrames(opened.chunks, { key, sizeBytes }, range?.start ?? 0) },
    status: range ? 206 : 200,
    headers: { ...headers, "content-type": FRAMES_TYPE, [HEADER.blobSize]: sizeBytes },
    stallMs,
  });
}

/** Saves the caller's search another request. The storage has just been asked. */
async function addHolding({ lookUp }: PeerContext, res: ServerResponse, key: Key): Promise<void> {
  const [status] = await lookUp([key], undefined, { trustsInventory: true });
  if (status?.state === "absent") res.setHeader(HEADER.holding, JSON.stringify(status));
}

async function openRequested(
  content: Content,
  rangeHeader: string | undefined,
  signal: AbortSignal,
): Promise<{ opened: Opened; range?: ByteRange }> {
  if (rangeHeader === undefined) return { opened: await content.open(signal) };
  const sizeBytes = await content.size(signal);
  const range = parseRange(rangeHeader, sizeBytes);
  if (!range) throw new CaskError("BAD_RANGE", "Range: expected one range of bytes");
  return { opened: await content.openRange(sizeBytes, range, signal), range };
}

function localContent({ localPeer }: PeerContext, key: Key, setFlag: (header: string) => void): Content {
  const get = async (range: ByteRange | undefined, signal: AbortSignal) => {
    const body = await localPeer.get(key, range, signal);
    if (!body) throw absent(key);
    try {
      if (await body.isOfFile?.()) setFlag(HEADER.ofFile);
      return body;
    } catch (error) {
      body.close();
      throw error;
    }
  };
  return {
    async open(signal): Promise<Opened> {
      const own = await localPeer.tryReadSmall(key, LOCAL_READ_TIMEOUT_MS);
      if (own) return { kind: "whole", sizeBytes: own.length, bytes: own };
      const body = await get(undefined, signal);
      if (isSmall(body.sizeBytes)) {
        const bytes = await readVerified(body, key);
        return { kind: "whole", sizeBytes: bytes.length, bytes };
      }
      return {
        kind: "stream",
        sizeBytes: body.sizeBytes,
        chunks: verifiedChunks(body, key),
        close: () => body.close(),
      };
    },
    async openRange(sizeBytes, range, signal): Promise<Opened> {
      const body = await get(range, signal);
      return { kind: "stream", sizeBytes, chunks: body.chunks, close: () => body.close() };
    },
    async size(signal): Promise<number> {
      if (localPeer.marks.isMarked(key)) throw absent(key); // a Go node must not count this replica
      const [status] = await localPeer.has([key], signal);
      if (status?.state === "present" && status.sizeBytes !== null) return status.sizeBytes;
      if (status?.state === "absent") throw absent(key);
      throw new CaskError("DONT_KNOW", status?.state === "unknown" ? status.reason : "no answer");
    },
  };
}

function absent(key: Key): CaskError {
  return new CaskError("NOT_FOUND", `this node has no replica of ${key}`);
}
