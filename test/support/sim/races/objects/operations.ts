import { BOSS } from "../../../access/policies.ts";
import { KEY } from "../../lagging/bucket.ts";
import { element } from "../../lagging/bucket-actions.ts";
import { deletionOf, formUpload } from "../../lagging/object-actions.ts";
import { http, json, s3 } from "../client.ts";
import { completion, retention, tagging } from "../documents.ts";
import type { Fixture } from "../fixture.ts";
import type { Operation, Side } from "../subject.ts";
import { addExpiryByTag, addOtherObject, addSecondUpload, addUpload, findFirstVersion } from "./states.ts";

const UPLOADS: readonly Operation[] = [
  { name: "PutObject", request: (fixture, side) => put(fixture, side, {}) },
  {
    name: "PutObject:with-attributes",
    request: (fixture, side) => put(fixture, side, { "x-amz-acl": "public-read", "x-amz-tagging": `team=${side}` }),
  },
  {
    name: "PutObject:if-none-match",
    needs: ["no object"],
    request: (fixture, side) => put(fixture, side, { "if-none-match": "*" }),
  },
  {
    name: "PutObject:if-match",
    needs: ["object"],
    request: (fixture, side) => put(fixture, side, { "if-match": fixture.etag }),
  },
  {
    name: "PostObject",
    request: ({ bucket, createdMs }, side) =>
      s3(`POST /${bucket}`, formUpload({ bucket, who: BOSS, nowMs: createdMs }, `form of ${side}`)),
  },
  { name: "http:put", request: ({ object }, side) => http(`PUT /files${object}`, { body: `content of ${side}` }) },
];

const COPIES: readonly Operation[] = [
  {
    name: "CopyObject",
    prepare: [addOtherObject],
    request: ({ object, otherObject }) => s3(`PUT ${object}`, { headers: { "x-amz-copy-source": otherObject } }),
  },
  { name: "CopyObject:onto-itself", needs: ["object"], request: (fixture, side) => copyOntoItself(fixture, side, {}) },
  {
    name: "CopyObject:onto-itself-with-tags",
    needs: ["object"],
    request: (fixture, side) =>
      copyOntoItself(fixture, side, { "x-amz-tagging-directive": "REPLACE", "x-amz-tagging": `team=${side}` }),
  },
  {
    name: "CopyObject:version",
    needs: ["object", "versions"],
    request: ({ object, latestVersionId }) =>
      s3(`PUT ${object}`, { headers: { "x-amz-copy-source": `${object}?versionId=${latestVersionId}` } }),
  },
  {
    name: "http:undelete",
    needs: ["deleted"],
    request: ({ object }) => http(`POST /files${object}?undelete`),
  },
  {
    name: "http:restore",
    needs: ["history"],
    prepare: [findFirstVersion],
    request: ({ object, firstVersionId }) => http(`POST /files${object}?restore=${firstVersionId}`),
  },
  {
    // What `cask rollback` sends for an object that has changed.
    name: "http:rollback",
    needs: ["history", "object"],
    prepare: [findFirstVersion],
    request: ({ object, firstVersionId, etag }) =>
      http(`POST /files${object}?restore=${firstVersionId}`, { headers: { "if-match": etag } }),
  },
];

const MULTIPART: readonly Operation[] = [
  { name: "CreateMultipartUpload", request: ({ object }) => s3(`POST ${object}?uploads`) },
  {
    name: "UploadPart",
    prepare: [addUpload],
    request: (fixture, side) => s3(`PUT ${partOf(fixture)}`, { body: `part of ${side}` }),
  },
  {
    name: "UploadPartCopy",
    prepare: [addUpload, addOtherObject],
    request: (fixture) => s3(`PUT ${partOf(fixture)}`, { headers: { "x-amz-copy-source": fixture.otherObject } }),
  },
  {
    name: "CompleteMultipartUpload",
    prepare: [addUpload],
    request: ({ object, upload }) => s3(`POST ${object}?uploadId=${upload?.id}`, { body: completion(upload) }),
  },
  {
    name: "CompleteMultipartUpload:repeated",
    needs: ["multipart"],
    request: ({ object, completedUpload }) =>
      s3(`POST ${object}?uploadId=${completedUpload?.id ?? "none"}`, { body: completion(completedUpload) }),
  },
  {
    name: "http:complete",
    prepare: [addSecondUpload],
    request: ({ object, secondUpload }) =>
      json(`POST /files${object}?upload=${secondUpload?.id}`, { parts: [secondUpload?.partEtag.slice(1, -1)] }),
  },
  {
    name: "AbortMultipartUpload",
    prepare: [addUpload],
    request: ({ object, upload }) => s3(`DELETE ${object}?uploadId=${upload?.id}`),
  },
];

const DELETIONS: readonly Operation[] = [
  { name: "DeleteObject", needs: ["object"], request: ({ object }) => s3(`DELETE ${object}`) },
  {
    name: "DeleteObject:if-match",
    needs: ["object"],
    request: ({ object, etag }) => s3(`DELETE ${object}`, { headers: { "if-match": etag } }),
  },
  {
    name: "DeleteObject:version",
    needs: ["object", "versions"],
    request: ({ object, latestVersionId }) => s3(`DELETE ${object}?versionId=${latestVersionId}`),
  },
  {
    name: "DeleteObjects",
    needs: ["object"],
    request: ({ bucket }) => s3(`POST /${bucket}?delete`, { body: deletionOf([KEY]) }),
  },
  { name: "http:delete", needs: ["object"], request: ({ object }) => http(`DELETE /files${object}`) },
  { name: "lifecycle", needs: ["object"], prepare: [addExpiryByTag], worker: "lifecycle" },
];

const ATTRIBUTES: readonly Operation[] = [
  {
    name: "PutObjectAcl:private",
    needs: ["object", "public"],
    request: ({ object }) => s3(`PUT ${object}?acl`, { headers: { "x-amz-acl": "private" } }),
  },
  {
    name: "PutObjectAcl:public-read",
    needs: ["object", "public"],
    request: ({ object }) => s3(`PUT ${object}?acl`, { headers: { "x-amz-acl": "public-read" } }),
  },
  {
    name: "PutObjectAcl:version",
    needs: ["object", "public", "versions"],
    request: ({ object, latestVersionId }) =>
      s3(`PUT ${object}?acl&versionId=${latestVersionId}`, { headers: { "x-amz-acl": "private" } }),
  },
  {
    name: "PutObjectAcl:version-public-read",
    needs: ["object", "public", "versions"],
    request: ({ object, latestVersionId }) =>
      s3(`PUT ${object}?acl&versionId=${latestVersionId}`, { headers: { "x-amz-acl": "public-read" } }),
  },
  {
    name: "PutObjectTagging",
    needs: ["object"],
    request: ({ object }, side) => s3(`PUT ${object}?tagging`, { body: tagging("tagged-by", side) }),
  },
  { name: "DeleteObjectTagging", needs: ["object"], request: ({ object }) => s3(`DELETE ${object}?tagging`) },
  {
    name: "PutObjectRetention",
    needs: ["object", "locked"],
    request: ({ object }, side) =>
      s3(`PUT ${object}?retention`, { body: side === "a" ? retention("GOVERNANCE", 2) : retention("COMPLIANCE", 4) }),
  },
  {
    name: "PutObjectLegalHold",
    needs: ["object", "locked"],
    request: ({ object }) => s3(`PUT ${object}?legal-hold`, { body: element("LegalHold/Status", "ON") }),
  },
  {
    name: "http:encrypt",
    needs: ["object"],
    needsMasterKey: true,
    needsPlaintext: true,
    request: ({ bucket }) => http(`POST /encryption/?place=${bucket}/${KEY}`),
    essenceOf: (body) => body.replaceAll(/^.*"checked".*\n/gm, ""),
  },
];

export const OBJECT_OPERATIONS: readonly Operation[] = [
  ...UPLOADS,
  ...COPIES,
  ...MULTIPART,
  ...DELETIONS,
  ...ATTRIBUTES,
];

function put({ object }: Fixture, side: Side, more: Record<string, string>) {
  return s3(`PUT ${object}`, { headers: { ...metadataOf(side), ...more }, body: `content of ${side}` });
}

function copyOntoItself({ object }: Fixture, side: Side, more: Record<string, string>) {
  const source = { "x-amz-copy-source": object, "x-amz-metadata-directive": "REPLACE" };
  return s3(`PUT ${object}`, { headers: { ...source, ...metadataOf(side), ...more } });
}

function metadataOf(side: Side): Record<string, string> {
  return { "content-type": `text/${side}`, "x-amz-meta-by": side };
}

function partOf({ object, upload }: Fixture): string {
  return `${object}?partNumber=1&uploadId=${upload?.id}`;
}
