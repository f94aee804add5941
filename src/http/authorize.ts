import type { IncomingMessage } from "node:http";
import { CaskError, hasCode } from "../core/errors.ts";
import { type FileVersion, SYSTEM_BUCKET } from "../files/file-version.ts";
import { HEADER } from "../peer/protocol.ts";
import type { HttpContext } from "./context.ts";
import { pathOf } from "./routes.ts";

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
): Promise<FileVersion> {
  const isRefused = hasCode(refusal, "UNAUTHORIZED") || hasCode(refusal, "FORBIDDEN");
  if (!isRefused || bucket === SYSTEM_BUCKET || name === "") throw refusal;
  const file = await files.find(bucket, name).catch((error: unknown) => {
    throw hasCode(error, "DONT_KNOW") ? error : refusal;
  });
  const { acl } = file.details;
  // Another node may have answered, but the settings of the bucket are those that this one knows.
  if (acl === undefined && !files.listStatus.isCurrent) {
    throw new CaskError("DONT_KNOW", "this node does not know yet whether the bucket is public");
  }
  if (!files.buckets.isPublic({ bucket, name, acl })) throw refusal;
  return file;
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
