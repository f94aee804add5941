import { hash } from "node:crypto";
import { lifecycleRuleIn } from "../../../../src/api/s3/versions/lifecycle.ts";
import { endOfNoncurrent } from "../../../../src/model/buckets/lifecycle-rules.ts";
import type { ObjectVersion } from "../../../../src/model/metadata/object-version.ts";
import { nodeWithKeys, textsIn } from "../../../support/s3/node-with-keys.ts";

const { boss, newBucket, started } = nodeWithKeys();

function sendXml(line: string, root: string, content: string) {
  const body = `<?xml version="1.0"?><${root}>${content}</${root}>`;
  return boss.s3(line, body, { "content-md5": hash("md5", body, "base64") });
}

test("responses spell their headers as Amazon does", async () => {
  const bucket = await newBucket();
  const stored = { "cache-control": "no-cache", "content-disposition": "inline", "x-amz-meta-owner": "ann" };
  const put = await boss.s3(`PUT /${bucket}/a`, "text", stored);
  const range = await boss.s3(`GET /${bucket}/a`, "", { range: "bytes=0-1" });
  const error = await boss.s3(`GET /${bucket}/missing`);
  expect(put.headerNames).toContain("ETag");
  expect(range.headerNames).toEqual(expect.arrayContaining(["ETag", "Content-Range", "x-amz-meta-owner"]));
  for (const { headerNames } of [put, range, error])
    expect(headerNames.filter((name) => !/^([A-Z]|x-)/.test(name))).toEqual([]);
});

test("a completion and a deletion may have any root element, but tags may not", async () => {
  const bucket = await newBucket();
  const [id] = textsIn(await boss.s3(`POST /${bucket}/a?uploads`), "UploadId");
  const { headers } = await boss.s3(`PUT /${bucket}/a?partNumber=1&uploadId=${id}`, "part");
  const part = `<Part><ETag>${headers["etag"]}</ETag><PartNumber>1</PartNumber></Part>`;
  await sendXml(`POST /${bucket}/a?uploadId=${id}`, "CompletedMultipartUpload", part);
  expect((await boss.s3(`GET /${bucket}/a`)).body).toBe("part");
  expect((await sendXml(`PUT /${bucket}/a?tagging`, "Other", "<TagSet/>")).code).toBe("MalformedXML");
  await sendXml(`POST /${bucket}?delete`, "DeleteRequest", "<Object><Key>a</Key></Object>");
  expect((await boss.s3(`GET /${bucket}/a`)).status).toBe(404);
});

test("a lifecycle rule may have an empty filter beside its prefix, and keep versions without days", async () => {
  const bucket = await newBucket();
  const action =
    "<NoncurrentVersionExpiration><NewerNoncurrentVersions>2</NewerNoncurrentVersions></NoncurrentVersionExpiration>";
  const rule = `<ID>a</ID><Prefix>tmp/</Prefix><Status>Enabled</Status>${action}`;
  await sendXml(`PUT /${bucket}?lifecycle`, "BucketLifecycleConfiguration", `<Rule><Filter/>${rule}</Rule>`);
  expect((await boss.s3(`GET /${bucket}?lifecycle`)).body).toContain(`<Rule>${rule}</Rule>`);
});

test("a rule without days deletes at once, but only beyond the versions that it keeps", () => {
  const rule = lifecycleRuleIn({ Status: "Enabled", NoncurrentVersionExpiration: { NewerNoncurrentVersions: "2" } }, 0);
  const version = { name: "a", sizeBytes: 1, details: {} } as ObjectVersion;
  expect(endOfNoncurrent([rule], version, 5, 1)).toBeNull();
  expect(endOfNoncurrent([rule], version, 5, 2)).toMatchObject({ atMs: 5 });
});

test("an ACL has the type of each grantee as an element", async () => {
  expect(textsIn(await boss.s3(`GET /${await newBucket()}?acl`), "Type")).toEqual(["CanonicalUser"]);
});

test("a fan-out upload is refused by name", async () => {
  const body = new FormData();
  body.set("key", "a");
  body.set("x-minio-fanout-list", '{"key":"b"}');
  body.set("file", new Blob(["text"]));
  const response = await fetch(`${started().s3Url}/${await newBucket()}`, { method: "POST", body });
  expect(response.status).toBe(501);
  expect(await response.text()).toContain("fan-out");
});

test("a rule may keep more than 100 versions, and a count of 0 alone is refused instead of deleting all", () => {
  const ruleWith = (NoncurrentVersionExpiration: object) =>
    lifecycleRuleIn({ Status: "Enabled", NoncurrentVersionExpiration }, 0);
  expect(ruleWith({ NewerNoncurrentVersions: "200" }).oldKeptCount).toBe(200);
  expect(ruleWith({ NewerNoncurrentVersions: "0", NoncurrentDays: "3" }).oldDays).toBe(3);
  expect(() => ruleWith({ NewerNoncurrentVersions: "0" })).toThrow();
});
