import { CaskError } from "../../../core/errors.ts";
import { decodeDocument } from "../../../core/text.ts";
import { parseJsonObject } from "../../../dht/peer/protocol.ts";
import { etagOf, type MetadataRow, type ObjectVersion } from "../../../model/metadata/object-version.ts";
import { type ChosenPart, PARTS_MAX_COUNT } from "../../../model/objects/multipart/multipart-uploads.ts";
import { checkUploader, completeAs, onlyAdds } from "../../access/add-only.ts";
import { readDocument } from "../../http/transfer/read-body.ts";
import { assertKnown, closeSignal, sendJson } from "../../http/transfer/responses.ts";
import { rawUpload } from "../../http/transfer/upload.ts";
import type { ObjectExchange } from "../../serving/context.ts";
import { expectedBy } from "../../serving/write-conditions.ts";

const LIST_MAX_BYTES = 2 ** 20;
const CONDITIONS = ["if-match", "if-none-match", "if-unmodified-since"];

/** A multipart upload, as a request names it. */
type UploadReference = Pick<ObjectVersion, "bucket" | "name" | "id">;

/** `?upload=<id>`: PUT with `part` stores a part, POST makes the object, and DELETE ends the upload without one. */
export async function answerUpload(
  exchange: ObjectExchange,
  upload: UploadReference,
  query: URLSearchParams,
): Promise<void> {
  const { context, req, res } = exchange;
  const { multipart } = context;
  assertKnown("parameter", query.keys(), req.method === "PUT" ? ["upload", "part"] : ["upload"]);
  const given = Object.keys(req.headers).filter((name) => CONDITIONS.includes(name) || name.startsWith("x-cask-meta-"));
  assertKnown("header", given, req.method === "POST" ? CONDITIONS : []);
  if (req.method === "POST") {
    const parts = partsIn(await readDocument(req, LIST_MAX_BYTES, context));
    const version = await multipart.inTurn(upload.id, () => complete(exchange, upload, parts));
    res.setHeader("etag", `"${etagOf(version)}"`);
    return sendJson(res, 200, { bucket: version.bucket, name: version.name, size: version.sizeBytes, sha1: "" });
  }
  const found = await (req.method === "PUT" ? multipart.find(upload.id) : multipart.findAbortable(upload.id));
  assertSameObject(found, upload);
  checkUploader({ context, ...context.access.callerOf(req) }, found);
  if (req.method === "PUT") {
    const part = { id: upload.id, number: Number(query.get("part")) };
    const stored = await multipart.putPart(part, rawUpload(req, context), closeSignal(res));
    return sendJson(res, 200, { sha1: stored.details.sha1 });
  }
  await multipart.abort(upload.id);
  res.writeHead(204).end();
}

/** A client may repeat this request if it did not get the result. */
async function complete(
  { context, req, res }: ObjectExchange,
  upload: UploadReference,
  parts: ChosenPart[],
): Promise<ObjectVersion> {
  const { multipart, objects } = context;
  const uploader = { context, ...context.access.callerOf(req), signal: closeSignal(res) };
  const isConditional = CONDITIONS.some((name) => name in req.headers) || onlyAdds(uploader, upload);
  const finished = await multipart.finished(upload.id, isConditional);
  const found = finished ?? (await multipart.find(upload.id));
  assertSameObject(found, upload);
  if (finished) return finished;
  const expected = await expectedBy(objects, upload, req.headers);
  return completeAs(uploader, found, { id: upload.id, parts, expected, check: async () => undefined });
}

/** The permission to write was checked for the object in the path. */
function assertSameObject(found: MetadataRow, { bucket, name }: UploadReference): void {
  if (found.bucket !== bucket || found.name !== name)
    throw new CaskError("NOT_FOUND", "this object has no such upload");
}

function partsIn(body: Buffer): ChosenPart[] {
  const { parts, ...others } = parseJsonObject(decodeDocument(body));
  assertKnown("field", Object.keys(others), []);
  const isList = Array.isArray(parts) && parts.length > 0 && parts.length <= PARTS_MAX_COUNT;
  if (isList && parts.every((part) => typeof part === "string"))
    return parts.map((etag, i) => ({ number: i + 1, etag }));
  throw new CaskError("BAD_REQUEST", `parts: expected the SHA-1 of each of 1 to ${PARTS_MAX_COUNT} parts, in order`);
}
