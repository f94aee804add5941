import { hasCustomerKey } from "../../../model/encryption/hashes.ts";
import { type Action, withVersion } from "../../../model/iam/policy/actions.ts";
import type { ObjectVersion } from "../../../model/metadata/object-version.ts";
import { metadataOf } from "../../../model/notifications/record.ts";
import { NEVER_PUBLIC } from "../../access/route-questions.ts";
import { masterKeyHeaders } from "../attributes/encryption.ts";
import type { S3Exchange } from "../context.ts";
import { textOf } from "../headers.ts";
import type { XmlElements } from "../xml.ts";

/** A header name may have characters that the name of an XML element can't. */
const XML_NAME = /^[a-z][\w.-]*$/i;

/** SigV2 does not sign the parameter, so the holder of a presigned URL could have added it. */
export function asksForMetadata({ request: { query } }: S3Exchange): boolean {
  return query.get("metadata") === "true" && !query.has("AWSAccessKeyId");
}

/** What `metadata=true` adds to a listed object: as much as HeadObject and GetObjectTagging would tell the caller. */
export function metadataElements(exchange: S3Exchange, object: ObjectVersion & { isLatest?: boolean }): XmlElements {
  const { context, key, session, conditionValues } = exchange;
  const { bucket, name: scope, id, details } = object;
  const reader = { key, session, conditionValues: { ...conditionValues, prefix: undefined, delimiter: undefined } };
  const may = (action: Action) =>
    context.access.may(
      reader,
      object.isLatest === false
        ? { action: withVersion(action, id), bucket, scope, ...NEVER_PUBLIC }
        : { action, bucket, scope, file: { acl: details.acl } },
    );
  const headers = Object.entries({ ...metadataOf(object).userMetadata, ...masterKeyHeaders(context, object) });
  const listed = headers.flatMap(([name, value]) => (XML_NAME.test(name) ? [[name, textOf(String(value))]] : []));
  return {
    UserMetadata: may("s3:GetObject") && !hasCustomerKey(object) ? Object.fromEntries(listed) : undefined,
    UserTags: details.tags && may("s3:GetObjectTagging") ? new URLSearchParams(details.tags).toString() : undefined,
  };
}
