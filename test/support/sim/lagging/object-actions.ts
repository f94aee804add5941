import { DAY_MS } from "../../../../src/core/limits.ts";
import { type Credentials, dateOf, scopeOf, signerOf } from "../../s3/signed-request.ts";
import { WALL_START_MS } from "../sim-clock.ts";
import { type Action, type Bucket, type Details, KEY, OTHER_KEY } from "./bucket.ts";

const BOUNDARY = "form-boundary";

interface Form {
  readonly bucket: string;
  readonly who: Credentials | null;
  readonly nowMs: number;
}

interface ChangedObject {
  readonly name: string;
  readonly change: string;
  readonly version_id: string;
  readonly current_etag: string | null;
}

export const put: Action = (bucket) =>
  bucket.s3(`PUT ${bucket.object}`, { headers: uploadHeaders(bucket), body: content(bucket) });

export const putOther: Action = (bucket) => bucket.s3(`PUT ${bucket.otherObject}`, { body: content(bucket) });

export const putThroughFiles: Action = (bucket) => bucket.http(`PUT /files${bucket.object}`, { body: content(bucket) });

export const putIfAbsent: Action = (bucket) =>
  bucket.s3(`PUT ${bucket.object}`, { headers: { "if-none-match": "*" }, body: content(bucket) });

export const putIfMatch: Action = (bucket) =>
  bucket.s3(`PUT ${bucket.object}`, { headers: { "if-match": bucket.etag }, body: content(bucket) });

export const copyFromOther: Action = (bucket) =>
  bucket.s3(`PUT ${bucket.object}`, { headers: { "x-amz-copy-source": bucket.otherObject } });

export const copyToOther: Action = (bucket) =>
  bucket.s3(`PUT ${bucket.otherObject}`, { headers: { "x-amz-copy-source": objectOrVersion(bucket) } });

export const copyOntoItself: Action = (bucket) => {
  const source = { "x-amz-copy-source": bucket.object, "x-amz-metadata-directive": "REPLACE" };
  return bucket.s3(`PUT ${bucket.object}`, { headers: { ...source, ...uploadHeaders(bucket) } });
};

export const postForm: Action = (bucket) => {
  const { name, who, site } = bucket;
  return bucket.s3(`POST /${name}`, formUpload({ bucket: name, who, nowMs: site.clock.wallMs() }, content(bucket)));
};

export const beginUpload: Action = async (bucket) => {
  const created = await bucket.s3(`POST ${bucket.object}?uploads`, { headers: uploadHeaders(bucket) });
  const id = created?.body.match(/<UploadId>(.*?)</)?.[1];
  if (!id) return created;
  bucket.upload = { id, partEtag: "" };
  return uploadPart(bucket);
};

export const uploadPart: Action = async (bucket) => {
  const { upload, site } = bucket;
  if (!upload) return beginUpload(bucket);
  const source = site.chance(0.2)
    ? { headers: { "x-amz-copy-source": bucket.otherObject } }
    : { body: content(bucket) };
  const stored = await bucket.s3(`PUT ${bucket.object}?partNumber=1&uploadId=${upload.id}`, source);
  upload.partEtag = stored?.headers["etag"] ?? stored?.body.match(/<ETag>(.*?)</)?.[1] ?? upload.partEtag;
  return stored;
};

export const completeUpload: Action = async (bucket) => {
  if (!bucket.upload) await beginUpload(bucket);
  const { upload } = bucket;
  if (!upload) return null;
  // Otherwise, later requests name an upload that has ended.
  if (bucket.site.chance(0.8)) bucket.upload = undefined;
  const part = `<Part><PartNumber>1</PartNumber><ETag>${upload.partEtag}</ETag></Part>`;
  const body = `<CompleteMultipartUpload>${part}</CompleteMultipartUpload>`;
  return bucket.s3(`POST ${bucket.object}?uploadId=${upload.id}`, { body });
};

export const abortUpload: Action = (bucket) =>
  bucket.upload ? bucket.s3(`DELETE ${bucket.object}?uploadId=${bucket.upload.id}`) : beginUpload(bucket);

export const listParts: Action = (bucket) =>
  bucket.s3(bucket.upload ? `GET ${bucket.object}?uploadId=${bucket.upload.id}` : `GET /${bucket.name}?uploads`);

export const download: Action = (bucket) => bucket.s3(`GET ${objectOrVersion(bucket)}`);

export const deleteObject: Action = (bucket) =>
  bucket.s3(`DELETE ${bucket.object}`, { headers: sometimes(bucket, { "if-match": bucket.etag }) });

export const deleteVersion: Action = (bucket) =>
  bucket.s3(`DELETE ${bucket.object}?versionId=${someVersion(bucket)}`, { headers: bypass(bucket) });

export const deleteBatch: Action = (bucket) =>
  bucket.s3(`POST /${bucket.name}?delete`, { body: deletionOf([KEY, OTHER_KEY]) });

export const makePrivate: Action = (bucket) =>
  bucket.s3(`PUT ${bucket.object}?acl`, { headers: { "x-amz-acl": "private" } });

export const makePublic: Action = (bucket) =>
  bucket.s3(`PUT ${bucket.object}?acl`, { headers: { "x-amz-acl": "public-read" } });

export const setTags: Action = (bucket) => {
  if (bucket.site.chance(0.3)) return bucket.s3(`DELETE ${bucket.object}?tagging`);
  return bucket.s3(`PUT ${bucket.object}?tagging`, { body: tagging(bucket) });
};

export const setRetention: Action = (bucket) => {
  const { site } = bucket;
  const mode = site.pick(["GOVERNANCE", "COMPLIANCE"]);
  const until = new Date(WALL_START_MS + site.pick([2, 4, 8]) * DAY_MS).toISOString();
  const body = `<Retention><Mode>${mode}</Mode><RetainUntilDate>${until}</RetainUntilDate></Retention>`;
  return bucket.s3(`PUT ${bucket.object}?retention`, { headers: bypass(bucket), body });
};

export const setLegalHold: Action = (bucket) => {
  const body = `<LegalHold><Status>${bucket.site.pick(["ON", "OFF"])}</Status></LegalHold>`;
  return bucket.s3(`PUT ${bucket.object}?legal-hold`, { body });
};

export const undelete: Action = (bucket) => bucket.http(`POST /files${bucket.object}?restore=${someVersion(bucket)}`);

/** Sends the requests of `cask rollback`. */
export const rollBack: Action = async (bucket) => {
  const plan = await bucket.http(`GET /files/${bucket.name}/?changes&as_of=${bucket.site.pick(bucket.rollbackTimes)}`);
  if (plan?.status !== 200) return plan;
  const changes: ChangedObject[] = JSON.parse(plan.body).files;
  let outcome = null;
  for (const { name, change, version_id: id, current_etag: etag } of changes) {
    const path = `/files/${bucket.name}/${name}`;
    const headers = etag ? { "if-match": `"${etag}"` } : { "if-none-match": "*" };
    outcome = await bucket.http(change === "added" ? `DELETE ${path}` : `POST ${path}?restore=${id}`, { headers });
  }
  return outcome;
};

/** A browser's upload of `KEY`. The signature is in the form, so the request itself is anonymous. */
export function formUpload(form: Form, file: string): Details {
  const part = (disposition: string, value: string) =>
    `--${BOUNDARY}\r\nContent-Disposition: form-data; ${disposition}\r\n\r\n${value}\r\n`;
  const fields = Object.entries(formFields(form)).map(([name, value]) => part(`name="${name}"`, value));
  const body = `${fields.join("")}${part('name="file"; filename="file"', file)}--${BOUNDARY}--\r\n`;
  return { who: null, headers: { "content-type": `multipart/form-data; boundary=${BOUNDARY}` }, body };
}

export function deletionOf(keys: readonly string[]): string {
  return `<Delete>${keys.map((key) => `<Object><Key>${key}</Key></Object>`).join("")}</Delete>`;
}

export function tagging({ site }: Bucket): string {
  return `<Tagging><TagSet><Tag><Key>team</Key><Value>${site.random.hex(2)}</Value></Tag></TagSet></Tagging>`;
}

/** The sizes are near the quotas of `setQuota`. */
function content({ site }: Bucket): string {
  return site.random.hex(site.pick([5, 20, 40]));
}

function uploadHeaders(bucket: Bucket): Record<string, string> {
  const { site } = bucket;
  return sometimes(bucket, {
    "x-amz-acl": site.pick(["private", "public-read"]),
    "x-amz-tagging": `team=${site.random.hex(2)}`,
    "x-amz-meta-color": site.random.hex(2),
    ...(site.hasMasterKey && { "x-amz-server-side-encryption": "AES256" }),
  });
}

function formFields({ bucket, who, nowMs }: Form): Record<string, string> {
  if (!who) return { key: KEY };
  const date = dateOf(nowMs);
  const fields = {
    key: KEY,
    "x-amz-algorithm": "AWS4-HMAC-SHA256",
    "x-amz-credential": `${who.name}/${scopeOf(date)}`,
    "x-amz-date": date,
  };
  const expiration = new Date(nowMs + DAY_MS).toISOString();
  const policy = btoa(JSON.stringify({ expiration, conditions: [{ bucket }, fields] }));
  return { ...fields, policy, "x-amz-signature": signerOf(who.secret, date)(policy) };
}

function bypass(bucket: Bucket): Record<string, string> {
  return sometimes(bucket, { "x-amz-bypass-governance-retention": "true" });
}

function sometimes({ site }: Bucket, headers: Record<string, string>): Record<string, string> {
  return Object.fromEntries(Object.entries(headers).filter(() => site.chance(0.15)));
}

function someVersion({ site, versions }: Bucket): string {
  return (site.chance(0.5) ? versions[0] : site.pick(versions)) ?? "null";
}

function objectOrVersion(bucket: Bucket): string {
  return bucket.site.chance(0.2) ? `${bucket.object}?versionId=${someVersion(bucket)}` : bucket.object;
}
