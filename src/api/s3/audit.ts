import { withVersion } from "../../model/iam/policy/actions.ts";
import { type AuditNote, isAudited, noteForAudit } from "../serving/audit/audit.ts";
import { operationOf } from "./dispatch.ts";
import { COPY_SOURCE } from "./headers.ts";
import { isForm } from "./post-object.ts";
import type { S3Request } from "./request.ts";

/** Records the requested operation for the audit log, even if the signature turns out to be invalid. */
export function auditRequest(request: S3Request): void {
  const { http, bucket, key, query, headers } = request;
  if (!isAudited(http)) return;
  const source = headers[COPY_SOURCE]?.toString().replace(/\?(?!versionId=[\w-]*$).*/s, "");
  noteForAudit(http, {
    bucket,
    ...(key && { name: key }),
    version: query.get("versionId"),
    source,
    ...askedBy(request),
  });
}

function askedBy(request: S3Request): AuditNote {
  if (isForm(request)) return { operation: "PostObject", action: "s3:PutObject" };
  try {
    const { name, action } = operationOf(request);
    return { operation: name, action: withVersion(action, request.query.get("versionId")) };
  } catch (_refusedLater) {
    return {};
  }
}
