import type { IncomingMessage } from "node:http";
import { VisibleNames } from "../access/visible-names.ts";
import type { AccessKey } from "../core/access-key.ts";
import { CaskError, hasCode } from "../core/errors.ts";
import { publicParts } from "../files/buckets.ts";
import { type Api, type FileVersion, SYSTEM_BUCKET } from "../files/file-version.ts";
import { HEADER } from "../peer/protocol.ts";
import { pathOf } from "../protocol/routes.ts";
import type { HttpContext } from "./context.ts";

type Authorizing = Pick<HttpContext, "access" | "log">;

/**
 * Admits operators: with an access key for administrators, or with the cluster secret, which is
 * sent as a header or as a field. Browsers send it once, then a cookie.
 */
export function authorize({ access, log }: Authorizing, req: IncomingMessage, given: Record<string, unknown>): void {
  if (access.isOperator(req, given["secret"])) return;
  // without the query, in which somebody may have sent the secret
  log.warn(
    { path: pathOf(req), from: req.socket.remoteAddress },
    "refused a request: its cluster secret is missing or wrong",
  );
  throw new CaskError("FORBIDDEN", "the cluster secret is missing or wrong (CASK_CLUSTER_SECRET)");
}

/**
 * Returns the public file that a refused request reads by its name. `refusal`: thrown if there is
 * none. Rejects with DONT_KNOW while that is uncertain.
 */
export async function publicFile(
  { files }: Pick<HttpContext, "files">,
  { bucket, name }: { readonly bucket: string; readonly name: string },
  refusal: unknown,
  api: Api = "other",
): Promise<FileVersion> {
  if (!lacksRight(refusal) || bucket === SYSTEM_BUCKET || name === "") throw refusal;
  const file = await files.find(bucket, name, api).catch((error: unknown) => {
    throw hasCode(error, "DONT_KNOW") ? error : refusal;
  });
  const { acl } = file.details;
  // Another node may have answered, but the settings of the bucket are those that this one knows.
  if (acl === undefined && !files.listStatus.isReady) {
    throw new CaskError("DONT_KNOW", "this node does not know yet whether the bucket is public");
  }
  if (!files.buckets.isPublic({ bucket, name, acl })) throw refusal;
  return file;
}

function lacksRight(refusal: unknown): boolean {
  return hasCode(refusal, "UNAUTHORIZED") || hasCode(refusal, "FORBIDDEN");
}

/** Throws `refusal` unless everybody may list a part of the bucket, or DONT_KNOW while that is uncertain. */
export function admitToPublicList({ files }: Pick<HttpContext, "files">, bucket: string, refusal: unknown): void {
  if (!lacksRight(refusal) || bucket === SYSTEM_BUCKET) throw refusal;
  if (publicParts(files.buckets.settings(bucket)).lists.length === 0) throw refusal;
  if (!files.listStatus.isReady) {
    throw new CaskError("DONT_KNOW", "this node does not know yet whether the bucket is public");
  }
}

/** What the key may list, and what everybody may. */
export function listableNames(
  { access, files }: Pick<HttpContext, "access" | "files">,
  key: AccessKey | null,
  bucket: string,
): VisibleNames {
  const own = access.visibleNames(key, bucket);
  if (own.isAll || !files.listStatus.isReady) return own;
  return new VisibleNames(own.prefixes, publicParts(files.buckets.settings(bucket)).lists);
}

/** For routes that nodes use, too. Go nodes send the secret as a field. */
export function authorizeNode(
  context: Authorizing & Pick<HttpContext, "secrets">,
  req: IncomingMessage,
  given: Record<string, unknown>,
): void {
  const { secrets } = context;
  if (!secrets.accepts(req.headers[HEADER.secret]) && !secrets.accepts(given["secret"])) authorize(context, req, given);
}
