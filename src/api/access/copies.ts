/** Limits what a copy or a restored version inherits, so that it cannot bypass a policy on ACLs or tags. */

import type { Action } from "../../model/iam/policy/actions.ts";
import type { ObjectVersion } from "../../model/metadata/object-version.ts";
import type { ObjectLocation } from "../../model/metadata/protocol/metadata-protocol.ts";
import type { Access } from "./access.ts";
import { type Caller, withConditions } from "./caller.ts";

/** Whether the caller could upload this object with the ACL `public-read`. */
export function mayPublish(access: Access, caller: Caller, { bucket, name: scope }: ObjectLocation): boolean {
  const may = (action: Action) =>
    access.may(withConditions(caller, { acl: "public-read" }), { action, bucket, scope, isNew: true });
  return may("s3:PutObject") && may("s3:PutObjectAcl");
}

export function mayCopyTags(access: Access, caller: Caller, source: ObjectLocation, to: ObjectLocation): boolean {
  const may = (action: Action, { bucket, name: scope }: ObjectLocation) =>
    access.may(caller, { action, bucket, scope, unlessDenied: true });
  return may("s3:GetObjectTagging", source) && may("s3:PutObjectTagging", to);
}

export function tagsForCopy(
  access: Access,
  caller: Caller,
  source: ObjectVersion,
  to: ObjectLocation,
): ObjectVersion["details"]["tags"] {
  const { tags } = source.details;
  return tags && mayCopyTags(access, caller, source, to) ? tags : undefined;
}

/** Returns the version, without its public ACL if the caller may not set one. */
export function restorable(access: Access, caller: Caller, version: ObjectVersion): ObjectVersion {
  if (version.details.acl !== "public-read" || mayPublish(access, caller, version)) return version;
  return { ...version, details: { ...version.details, acl: undefined } };
}
