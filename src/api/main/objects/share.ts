import { hash } from "node:crypto";
import { checkBucket } from "../../../core/bucket-name.ts";
import { CaskError } from "../../../core/errors.ts";
import { etagOf, type ObjectVersion } from "../../../model/metadata/object-version.ts";
import type { ObjectLocation } from "../../../model/metadata/protocol/metadata-protocol.ts";
import { assertKnown, sendJson } from "../../http/transfer/responses.ts";
import type { SharedLink } from "../../schemas/files.ts";
import { pathOfFile } from "../../schemas/routes.ts";
import type { ObjectExchange } from "../../serving/context.ts";
import { checkLink, endOfLink } from "../share-links.ts";

/** `GET /files/<bucket>/?share=<name>&for=7d`. */
export async function answerShare({ context, req, res }: ObjectExchange, bucket: string, query: URLSearchParams) {
  assertKnown("parameter", query.keys(), ["share", "for"]);
  const { access, objects } = context;
  const key = access.keyFor(req);
  const name = query.get("share") ?? "";
  access.check(req, { action: "s3:GetObject", bucket, scope: name });
  const until = endOfLink(context, key, query);
  const object = await objects.find(bucket, name);
  const isPublic = access.isPublicObject(req, { bucket, scope: name, file: object.details });
  res.setHeader("cache-control", "no-store");
  if (isPublic || !key) return sendJson(res, 200, { path: pathOfFile(object), expires: null } satisfies SharedLink);
  const signed = new URLSearchParams({
    by: key.name,
    of: uploadOf(object),
    until: `${until}`,
    signature: access.sign(key, signedText(object, `${until}`, uploadOf(object))),
  });
  const expires = new Date(1_000 * until).toISOString();
  sendJson(res, 200, { path: `${pathOfFile(object)}?${signed}`, expires } satisfies SharedLink);
}

/** Returns the version that a link was made for. It must still be current, so that a deletion revokes it for good. */
export async function findShared(
  exchange: Omit<ObjectExchange, "res">,
  location: ObjectLocation,
  query: URLSearchParams,
): Promise<ObjectVersion> {
  checkBucket(location.bucket); // the owner of a key can sign any path
  checkLink(exchange.context, exchange.req, query, {
    question: { action: "s3:GetObject", bucket: location.bucket, scope: location.name },
    signedText: (until) => signedText(location, until, query.get("of")),
  });
  const object = await exchange.context.objects.find(location.bucket, location.name);
  // The links of releases up to 0.10 name no version.
  if ([null, uploadOf(object)].includes(query.get("of"))) return object;
  throw new CaskError("NOT_FOUND", "the shared object was deleted or replaced: ask for a new link");
}

/** Tells the uploads of a key apart. Unlike the id of a version, it survives a restore from a backup. */
function uploadOf(object: ObjectVersion): string {
  return hash("sha256", `${object.details.modifiedMs} ${etagOf(object)}`, "base64url").slice(0, 16);
}

function signedText({ bucket, name }: ObjectLocation, until: string, upload: string | null): string {
  return JSON.stringify(["cask link", bucket, name, until, ...(upload === null ? [] : [upload])]);
}
