import { hash } from "node:crypto";
import { noteVerdict } from "../../access/caller.ts";
import { ANONYMOUS } from "../../core/access-key.ts";
import { checkBucket } from "../../core/bucket-name.ts";
import { CaskError } from "../../core/errors.ts";
import { parseDuration } from "../../core/quantities.ts";
import { assertKnown, sendJson } from "../../http/transfer/responses.ts";
import { damagedPolicy } from "../../iam/stored-keys.ts";
import { etagOf, type ObjectVersion } from "../../metadata/object-version.ts";
import type { ObjectLocation } from "../../peer/metadata-protocol.ts";
import type { SharedLink } from "../../protocol/files.ts";
import { pathOfFile } from "../../protocol/routes.ts";
import type { ObjectExchange } from "../../serving/context.ts";

const LINK_MAX_DAYS = 365;

/** `GET /files/<bucket>/?share=<name>&for=7d`. The access key of the request signs the URL, so nothing is stored. */
export async function answerShare({ context, req, res }: ObjectExchange, bucket: string, query: URLSearchParams) {
  assertKnown("parameter", query.keys(), ["share", "for"]);
  const { access, objects, clock } = context;
  const key = access.keyFor(req);
  const name = query.get("share") ?? "";
  access.check(req, { action: "s3:GetObject", bucket, scope: name });
  const wantedMs = clock.wallMs() + 1_000 * secondsIn(query.get("for") ?? "7d", LINK_MAX_DAYS);
  const until = Math.floor(Math.min(wantedMs, key?.endsMs ?? wantedMs) / 1_000);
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
  checkLink(exchange, location, query);
  const object = await exchange.context.objects.find(location.bucket, location.name);
  // The links of releases up to 0.10 name no version.
  if ([null, uploadOf(object)].includes(query.get("of"))) return object;
  throw new CaskError("NOT_FOUND", "the shared object was deleted or replaced: ask for a new link");
}

/** Tells the uploads of a key apart. Unlike the id of a version, it survives a restore from a backup. */
function uploadOf(object: ObjectVersion): string {
  return hash("sha256", `${object.details.modifiedMs} ${etagOf(object)}`, "base64url").slice(0, 16);
}

/** Throws FORBIDDEN unless the URL was signed for this object, by an access key that may still read it. */
function checkLink(
  { context: { access, clock }, req }: Omit<ObjectExchange, "res">,
  location: ObjectLocation,
  query: URLSearchParams,
): void {
  checkBucket(location.bucket); // the owner of a key can sign any path
  const key = access.keyOf(query.get("by") ?? "");
  const until = query.get("until") ?? "";
  const text = signedText(location, until, query.get("of"));
  const isSigned = key && key.name !== ANONYMOUS && access.verify(key, text, query.get("signature") ?? "");
  const caller = { ...access.callerOf(req), key } as const;
  const action = "s3:GetObject";
  const decision = isSigned ? access.decide(caller, { action, bucket: location.bucket, scope: location.name }) : null;
  if (decision) noteVerdict(req, { ...decision, caller, action, bucket: location.bucket, scope: location.name }, true);
  if (decision?.statement?.isUnknown) throw damagedPolicy();
  if (!decision?.isAllowed) {
    throw new CaskError("FORBIDDEN", "the link is incomplete, or its access key was removed: ask for a new link");
  }
  if (!(clock.wallMs() < 1_000 * Number(until)))
    throw new CaskError("FORBIDDEN", "the link has expired: ask for a new one");
}

function signedText({ bucket, name }: ObjectLocation, until: string, upload: string | null): string {
  return JSON.stringify(["cask link", bucket, name, until, ...(upload === null ? [] : [upload])]);
}

/** Reads the parameter `for`. Throws BAD_REQUEST. */
export function secondsIn(text: string, maxDays: number): number {
  const seconds = Math.floor(parseDuration(text) / 1_000);
  if (seconds > 0 && seconds <= maxDays * 86_400) return seconds;
  throw new CaskError("BAD_REQUEST", `for: expected a time such as 30m, 12h or 7d, and at most ${maxDays}d`);
}
