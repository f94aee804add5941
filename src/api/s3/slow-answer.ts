import type { IncomingMessage, ServerResponse } from "node:http";
import { type S3Exchange, sendXml } from "./context.ts";
import { COPY_SOURCE } from "./headers.ts";
import { type XmlElements, xmlOf } from "./xml.ts";

/** SDKs and proxies give up after 30 to 60 seconds without a byte. */
const SPACE_EVERY_MS = 5_000;

const DECLARATION = /^<\?xml.*?\?>\n/;

const keptAlive = new WeakSet<ServerResponse>();

/**
 * Sends the status 200 and then spaces until the response ends, as S3 does during a long copy. A response that is
 * ready within the first interval is sent as usual. `setHeaders` is called before the status is sent. Returns
 * a function that stops it.
 */
export function keepAlive({ context, response }: S3Exchange, setHeaders: () => void): () => void {
  const send = () => {
    if (response.writableEnded || response.destroyed) return;
    if (response.headersSent) response.write(" ");
    else {
      setHeaders();
      keptAlive.add(response);
      // Parsers accept the declaration only at the very beginning.
      response.writeHead(200, { "content-type": "application/xml" }).write(DECLARATION.exec(xmlOf("", {}))?.[0]);
    }
    cancel = context.clock.timer(SPACE_EVERY_MS, send);
  };
  let cancel = context.clock.timer(SPACE_EVERY_MS, send);
  response.once("close", () => cancel());
  return () => cancel();
}

/** Whether `keepAlive` has sent the status, so that the result or error must go into the body. */
export function isKeptAlive(response: ServerResponse): boolean {
  return keptAlive.has(response) && !response.writableEnded;
}

/**
 * Whether the client looks for an error in the body of a 200. MinIO's SDKs, and so `mc`, don't do that after a copy.
 * Only a broken connection tells them that it has failed, and they then repeat it.
 */
export function readsErrorAfterSuccess({ headers }: Pick<IncomingMessage, "headers">): boolean {
  return headers[COPY_SOURCE] === undefined || !headers["user-agent"]?.startsWith("MinIO ");
}

export function endKeptAlive(response: ServerResponse, document: string): void {
  response.end(document.replace(DECLARATION, ""));
}

/** Like `sendXml`, after `keepAlive`. `setHeaders` is called unless the status is sent. */
export function sendSlowResult(exchange: S3Exchange, root: string, elements: XmlElements, setHeaders: () => void) {
  if (isKeptAlive(exchange.response)) return endKeptAlive(exchange.response, xmlOf(root, elements));
  setHeaders();
  sendXml(exchange, root, elements);
}
