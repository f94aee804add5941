import { bucketAclOf, ignoresPublicAcls } from "../../../model/buckets/settings.ts";
import { type Acl, etagOf, type ObjectAttributes, type ObjectVersion } from "../../../model/metadata/object-version.ts";
import { withConditions } from "../../access/caller.ts";
import { OBJECT_TAGS_MAX_COUNT } from "../../http/transfer/tag-rules.ts";
import { ALGORITHM, checkEncryption, encryptionChange, KMS } from "../../serving/rules/encryption.ts";
import { bodyXml, changeSettings, currentSettings, mustExist, ownerOf } from "../buckets/buckets.ts";
import { checkPublicAcl } from "../buckets/public-access.ts";
import { checksumElements, checksumsOfPart } from "../content/checksums.ts";
import { type Answer, type S3Exchange, sendEmpty, sendXml } from "../context.ts";
import { invalidArgument, notImplemented, S3Error } from "../errors.ts";
import { findObject } from "../read-object.ts";
import { countIn } from "../request.ts";
import { listOf, malformed, textIn, type XmlElements } from "../xml.ts";
import { aclIn, aclInXml, grantsOf } from "./acl.ts";
import { unlocked } from "./encryption.ts";
import { storageClassOf } from "./storage-class.ts";
import { type Tags, tagsInXml } from "./tags.ts";

/** Reads the ACL of a `PUT …?acl` from its headers or its body. */
async function givenAcl(exchange: S3Exchange): Promise<Acl> {
  const named = aclIn(exchange.request);
  const { http, headers } = exchange.request;
  const bodyBytes = Number(headers["content-length"]);
  if (named === undefined) {
    if (bodyBytes === 0) throw new S3Error(400, "MissingSecurityHeader", "send x-amz-acl, or an ACL in the body");
    const acl = aclInXml(await bodyXml(exchange, "AccessControlPolicy"));
    const { action, request, context } = exchange;
    context.access.admit(http, withConditions(exchange, { acl }), {
      action,
      bucket: request.bucket,
      scope: request.key || undefined,
    });
    if (acl === "public-read") await checkPublicAcl(exchange);
    return acl;
  }
  if (bodyBytes > 0) throw new S3Error(400, "UnexpectedContent", "send the ACL in headers or in the body, not both");
  http.resume();
  return named;
}

function setAttributes(exchange: S3Exchange, attributes: ObjectAttributes): Promise<void> {
  const isById = exchange.request.query.has("versionId");
  return exchange.context.objects.setAttributes(() => findObject(exchange), attributes, isById);
}

export const putObjectAcl: Answer = async (exchange) => {
  await findObject(exchange); // NoSuchKey comes before errors in the ACL
  await setAttributes(exchange, { acl: await givenAcl(exchange) });
  sendEmpty(exchange, 200);
};

export const getObjectAcl: Answer = async (exchange) => {
  const { bucket, name, details } = await findObject(exchange);
  const isPublic = await exchange.context.objects.bucketRequests.isPublic({ bucket, name, acl: details.acl });
  sendXml(exchange, "AccessControlPolicy", grantsOf(ownerOf(exchange), isPublic));
};

export const putBucketAcl: Answer = async (exchange) => {
  await mustExist(exchange);
  const acl = await givenAcl(exchange);
  await changeSettings(exchange, acl === "private" ? { acl, hasReadGrant: undefined } : { hasReadGrant: true });
  sendEmpty(exchange, 200);
};

export const getBucketAcl: Answer = async (exchange) => {
  const settings = await currentSettings(exchange);
  const isPublic = bucketAclOf(settings) === "public-read" && !ignoresPublicAcls(settings);
  sendXml(exchange, "AccessControlPolicy", grantsOf(ownerOf(exchange), isPublic));
};

function sendTags(exchange: S3Exchange, tags: Tags): void {
  const Tag = Object.keys(tags)
    .sort()
    .map((Key) => ({ Key, Value: tags[Key] }));
  sendXml(exchange, "Tagging", { TagSet: { Tag } });
}

export const getObjectTagging: Answer = async (exchange) => {
  sendTags(exchange, (await findObject(exchange)).details.tags ?? {});
};

export const putObjectTagging: Answer = async (exchange) => {
  const tags = tagsInXml(await bodyXml(exchange, "Tagging"), OBJECT_TAGS_MAX_COUNT);
  await setAttributes(exchange, { tags });
  sendEmpty(exchange, 200);
};

export const deleteObjectTagging: Answer = async (exchange) => {
  await setAttributes(exchange, { tags: undefined });
  sendEmpty(exchange, 204);
};

export const getBucketTagging: Answer = async (exchange) => {
  const { tags } = await currentSettings(exchange);
  if (tags === null) throw new S3Error(404, "NoSuchTagSet");
  sendTags(exchange, tags);
};

export const putBucketTagging: Answer = async (exchange) => {
  await mustExist(exchange);
  const tags = tagsInXml(await bodyXml(exchange, "Tagging"));
  await changeSettings(exchange, { tags });
  sendEmpty(exchange, 200);
};

export const deleteBucketTagging: Answer = async (exchange) => {
  await mustExist(exchange);
  await changeSettings(exchange, { tags: null });
  sendEmpty(exchange, 204);
};

export const getEncryption: Answer = async (exchange) => {
  await mustExist(exchange);
  const { objects, hasEncryptedDisks } = exchange.context;
  const { isEncrypted, kmsKeyId } = await objects.bucketRequests.settings(exchange.request.bucket);
  // MinIO does not report its automatic encryption as a bucket setting.
  const showsClusterDefault = objects.keySelector.clusterEncryptsAll && exchange.context.minioCompat !== true;
  if (!isEncrypted && !showsClusterDefault && !hasEncryptedDisks)
    throw new S3Error(404, "ServerSideEncryptionConfigurationNotFoundError");
  const rule = {
    ApplyServerSideEncryptionByDefault: {
      SSEAlgorithm: kmsKeyId === undefined ? ALGORITHM : KMS,
      KMSMasterKeyID: kmsKeyId || undefined,
    },
  };
  sendXml(exchange, "ServerSideEncryptionConfiguration", { Rule: rule });
};

export const putEncryption: Answer = async (exchange) => {
  await mustExist(exchange);
  const [rule] = listOf((await bodyXml(exchange, "ServerSideEncryptionConfiguration"))["Rule"]);
  const [byDefault] = listOf(rule?.["ApplyServerSideEncryptionByDefault"]);
  if (!byDefault) throw malformed();
  const { bucket } = exchange.request;
  if (checkEncryption(byDefault["SSEAlgorithm"] ?? "", exchange.context)) {
    const [blocked] = listOf(rule?.["BlockedEncryptionTypes"]);
    if (String(blocked?.["EncryptionType"] ?? "NONE") !== "NONE")
      throw notImplemented("BlockedEncryptionTypes: use a policy");
    const algorithm = byDefault["SSEAlgorithm"];
    const keyId = textIn(byDefault["KMSMasterKeyID"]);
    await changeSettings(exchange, await encryptionChange(exchange.context, bucket, algorithm, keyId));
  }
  sendEmpty(exchange, 200);
};

/** As in S3, the objects of a bucket stay encrypted. */
export const deleteEncryption: Answer = async (exchange) => {
  await mustExist(exchange);
  const { bucketRequests } = exchange.context.objects;
  const { bucket } = exchange.request;
  if ((await bucketRequests.settings(bucket)).isEncrypted)
    await changeSettings(exchange, { isEncrypted: undefined, kmsKeyId: undefined });
  sendEmpty(exchange, 204);
};

const PARTS_PAGE_COUNT = 1_000;
const ATTRIBUTES = ["ETag", "Checksum", "ObjectParts", "StorageClass", "ObjectSize"] as const;

export const getAttributes: Answer = async (exchange) => {
  const wanted = String(exchange.request.headers["x-amz-object-attributes"] ?? "").split(/ *, */);
  const other = wanted.find((name) => !ATTRIBUTES.some((known) => known === name));
  if (other !== undefined) throw invalidArgument(`x-amz-object-attributes: "${other}" is unknown`);
  const version = unlocked(exchange, await findObject(exchange));
  const { checksums, modifiedMs } = version.details;
  const etag = etagOf(version);
  const attributes = {
    ETag: etag,
    Checksum: checksums ? checksumElements(checksums) : undefined,
    ObjectParts: etag.includes("-") && wanted.includes("ObjectParts") ? partsOf(exchange, version) : undefined,
    StorageClass: storageClassOf(version),
    ObjectSize: version.sizeBytes,
  };
  exchange.response.setHeader("last-modified", new Date(modifiedMs).toUTCString());
  const selected = Object.entries(attributes).filter(([name]) => wanted.includes(name));
  sendXml(exchange, "GetObjectAttributesResponse", Object.fromEntries(selected));
};

/** One page of an object's parts, which are numbered from 1. */
function partsOf({ request }: S3Exchange, object: ObjectVersion): XmlElements {
  const count = (name: string) => countIn(new Map([[name, String(request.headers[name] ?? "")]]), name);
  const marker = count("x-amz-part-number-marker") ?? 0;
  const limit = Math.min(count("x-amz-max-parts") ?? PARTS_PAGE_COUNT, PARTS_PAGE_COUNT);
  const { parts } = object.details;
  const page = parts.slice(marker, marker + limit);
  return {
    PartsCount: parts.length,
    PartNumberMarker: marker,
    NextPartNumberMarker: marker + page.length,
    MaxParts: limit,
    IsTruncated: marker + page.length < parts.length,
    Part: page.map((part, i) => ({
      PartNumber: marker + i + 1,
      Size: part.sizeBytes,
      ...checksumElements(checksumsOfPart(object, part)),
    })),
  };
}
