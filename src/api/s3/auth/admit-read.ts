import { hasCode } from "../../../core/errors.ts";
import { type Action, withVersion } from "../../../model/iam/policy/actions.ts";
import { type ObjectVersion, versionIdOf } from "../../../model/metadata/object-version.ts";
import { NEVER_PUBLIC } from "../../access/route-questions.ts";
import { publicObject } from "../../serving/authorize.ts";
import type { S3Exchange } from "../context.ts";
import { checkAccess } from "./check-access.ts";

interface Read extends Pick<ObjectVersion, "bucket" | "name"> {
  /** The action for the current version, even if the request has a version id. */
  readonly action: Action;
  readonly versionId: string | undefined;
}

/**
 * Authorizes the read of an object. Resolves with the current version if the caller may read only that: because it is
 * public, or because the request names it by its id, as `mc cp` does, without a permission for versions.
 */
export async function admitRead(
  exchange: S3Exchange,
  { action, bucket, name, versionId }: Read,
  method?: string,
): Promise<ObjectVersion | undefined> {
  const { context, request } = exchange;
  const asked = { action: withVersion(action, versionId), bucket, scope: name };
  try {
    return void checkAccess(exchange, asked, method);
  } catch (refusal) {
    if (!context.access.may(exchange, { ...asked, unlessDenied: true })) throw refusal;
    const ofCurrent = { req: request.http, caller: exchange, ...asked, action };
    const object = await publicObject(context, ofCurrent, refusal).catch((error: unknown) => {
      throw versionId !== undefined && hasCode(error, "NOT_FOUND") ? refusal : error;
    });
    if (versionId === undefined || versionId === versionIdOf(object)) return object;
    return void checkAccess(exchange, { ...asked, ...NEVER_PUBLIC }, method);
  }
}
