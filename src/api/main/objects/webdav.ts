import { CaskError } from "../../../core/errors.ts";
import type { ObjectVersion } from "../../../model/metadata/object-version.ts";
import { noSuchObject } from "../../../model/objects/lookup.ts";
import { escapeHtml } from "../../http/html.ts";
import { pathOf } from "../../schemas/routes.ts";
import type { ObjectExchange } from "../../serving/context.ts";

/**
 * Answers PROPFIND, with which clients of WebDAV such as sccache ask whether a folder exists before
 * they write to it. Every folder does.
 */
export async function answerProperties(
  { context, req, res }: ObjectExchange,
  find: () => Promise<ObjectVersion | null>,
): Promise<void> {
  if (req.headers.depth !== "0") throw new CaskError("BAD_REQUEST", "PROPFIND is supported only with Depth: 0");
  req.resume(); // all properties are sent, whichever the body names
  const path = pathOf(req);
  const isFolder = path.endsWith("/");
  const object = isFolder ? null : await find();
  if (!isFolder && !object) throw noSuchObject("the cache");
  const modified = new Date(object?.details.modifiedMs ?? context.clock.wallMs()).toUTCString();
  const type = object ? `<D:resourcetype/><D:getcontentlength>${object.sizeBytes}</D:getcontentlength>` : FOLDER;
  const properties = `<D:prop><D:getlastmodified>${modified}</D:getlastmodified>${type}</D:prop>`;
  const found = `<D:propstat>${properties}<D:status>HTTP/1.1 200 OK</D:status></D:propstat>`;
  const response = `<D:response><D:href>${escapeHtml(path)}</D:href>${found}</D:response>`;
  const body = `<?xml version="1.0" encoding="utf-8"?>\n<D:multistatus xmlns:D="DAV:">${response}</D:multistatus>\n`;
  const headers = { "content-type": "application/xml; charset=utf-8", "content-length": Buffer.byteLength(body) };
  res.writeHead(207, headers).end(body);
}

const FOLDER = "<D:resourcetype><D:collection/></D:resourcetype>";
