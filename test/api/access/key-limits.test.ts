import { createHmac } from "node:crypto";
import { SIGNED_PARAMETERS } from "../../../src/api/s3/auth/signature-v2.ts";
import { OPERATIONS } from "../../../src/api/s3/operations.ts";
import { TWINS } from "../../support/backup/twins.ts";
import { beginUpload, nodeWithKeys, textsIn } from "../../support/s3/node-with-keys.ts";
import { sendSigned } from "../../support/s3/signed-request.ts";

const keys = ["anonymous::write:dropbox", "forks:secret-of-forks:write:cache-forks"];
const { boss, clientOf, newBucket, newKey, set, setVersioning, started } = nodeWithKeys({}, keys);
const { s3, http } = boss;
const anybody = clientOf(null);
const LOCK = { "x-amz-bucket-object-lock-enabled": "true" };

test("a SigV2 presigned URL allows no other operation", async () => {
  const path = `/${await newBucket(LOCK)}/k`;
  const Signature = createHmac("sha1", "secret-of-boss").update(`PUT\n\n\n9999999999\n${path}`).digest("base64");
  const link = `PUT ${path}?${new URLSearchParams({ AWSAccessKeyId: "boss", Expires: "9999999999", Signature })}`;
  expect((await anybody.s3(link, "x")).status).toBe(200);
  const named = OPERATIONS.flatMap(({ request }) => request.split("?")[1] ?? []);
  expect(named.filter((name) => !SIGNED_PARAMETERS.test(name))).toEqual(["list-type"]);
  for (const name of ["legal-hold", "retention"]) expect((await anybody.s3(`${link}&${name}`)).status).toBe(403);
});

test("an add-only access key disturbs no upload of others, relies on no expiring object, and replaces no noncurrent version", async () => {
  const bucket = await newBucket();
  const adder = await newKey(`${bucket}:add`);
  const upload = await beginUpload(boss, `/${bucket}/k`);
  const part = await upload.putPart("own");
  const answers = [await upload.putPart("other", 1, adder.s3), await upload.complete(part, adder.s3)];
  answers.push(await upload.complete(part));
  const expiring = () => adder.http(`PUT /files/${bucket}/e`, "x", { "x-cask-expires": "600" });
  answers.push(await expiring(), await expiring(), await adder.s3(`PUT /${bucket}/e`, "x"));
  await setVersioning(bucket, "Enabled");
  await s3(`DELETE /${bucket}/k`);
  await setVersioning(bucket, "Suspended");
  answers.push(await adder.s3(`PUT /${bucket}/k`, "junk"));
  expect(answers.map(({ status }) => status)).toEqual([403, 403, 200, 201, 200, 403, 403]);
});

test("an add-only access key is not told that it has stored other bytes with the SHA-1 of the object", async () => {
  const [good, bad] = TWINS;
  const bucket = await newBucket();
  const adder = await newKey(`${bucket}:add`);
  const put = async (bytes: Buffer) => (await adder.s3(`PUT /${bucket}/good`, bytes)).status;
  expect([await put(good), await put(good), await put(bad)]).toEqual([200, 200, 403]);

  const source = await newBucket();
  await s3(`PUT /${source}/good`, good);
  await s3(`PUT /${source}/bad`, bad);
  const copier = await newKey(`${bucket}:add,${source}:read`);
  const copy = async (from: string) =>
    (await copier.s3(`PUT /${bucket}/copy`, "", { "x-amz-copy-source": `/${source}/${from}` })).status;
  expect([await copy("good"), await copy("good"), await copy("bad")]).toEqual([200, 200, 403]);
});

test("anonymous brings back no deleted object, and a cache space's access key sets nothing", async () => {
  await http("PUT /files/dropbox/k", "x");
  await setVersioning("dropbox", "Enabled");
  const marker = (await anybody.s3("DELETE /dropbox/k")).headers["x-amz-version-id"];
  expect((await anybody.http("POST /files/dropbox/k?undelete")).status).toBe(401);
  expect((await anybody.s3(`DELETE /dropbox/k?versionId=${marker}`)).status).toBe(403);
  const create = async (headers = {}) => (await clientOf("forks").s3("PUT /cache-forks", "", headers)).status;
  expect(await create(LOCK)).toBe(403);
  expect(await create({ "x-amz-acl": "public-read" })).toBe(403);
  expect(await create()).toBe(200);
});

test("a prefix-scoped access key lists no object keys with dots", async () => {
  const bucket = await newBucket();
  for (const name of ["up/../a", "up/own"]) await s3(`PUT /${bucket}/${name}`, "x");
  const key = await newKey(`${bucket}/up/`);
  for (const query of ["max-keys=1", "versions", "prefix=up%2F&delimiter=%2F"]) {
    const answer = await key.s3(`GET /${bucket}?${query}`);
    expect([textsIn(answer, "Key"), answer.body.includes("..")]).toEqual([["up/own"], false]);
  }
});

test("the parts of all uploads count for the quota, each once", async () => {
  const bucket = await newBucket();
  await set(bucket, { quota_bytes: 10 });
  const a = await beginUpload(boss, `/${bucket}/a`);
  const b = await beginUpload(boss, `/${bucket}/b`);
  const part = await a.putPart("123456");
  const answers = [await a.putPart("123456"), await a.putPart("123456", 2), await b.putPart("123456")];
  expect([...answers, await a.complete(part)].map(({ status }) => status)).toEqual([200, 403, 403, 200]);
});

test("refusals have what clients read from them", async () => {
  const bucket = await newBucket();
  expect((await anybody.s3(`HEAD /${bucket}`)).headers["x-amz-bucket-region"]).toBe("us-east-1");
  expect((await s3(`DELETE /${bucket}/k`, "", { "if-match": '"a"' })).code).toBe("NoSuchKey");
  expect(textsIn(await s3(`GET /${bucket}?uploads&encoding-type=url&key-marker=c%2B`), "KeyMarker")).toEqual(["c%2B"]);
});

test("a signature holds with and without the default port, and a wrong clock learns the time", async () => {
  const send = (signed: string, host: string, atMs = Date.now()) =>
    sendSigned(
      started().s3Url,
      { method: "GET", path: "/", headers: { host: signed } },
      { name: "boss", secret: "secret-of-boss" },
      {
        atMs,
        change: ({ path, headers }) => ({ path, headers: { ...headers, host } }),
      },
    );
  const answers = [await send("s3", "s3:80"), await send("s3:80", "s3"), await send("s3", "s3:81")];
  expect(answers.map(({ status }) => status)).toEqual([200, 200, 403]);
  expect(textsIn(await send("s3", "s3", 0), "ServerTime")).toHaveLength(1);
});

test("a retention without a zone is in UTC, and an ignored ACL is not shown", async () => {
  const bucket = await newBucket({ ...LOCK, "x-amz-acl": "public-read" });
  const until = "x-amz-object-lock-retain-until-date";
  await s3(`PUT /${bucket}/k`, "x", { "x-amz-object-lock-mode": "GOVERNANCE", [until]: "2999-01-01T00:00:00" });
  expect((await s3(`HEAD /${bucket}/k`)).headers[until]).toBe("2999-01-01T00:00:00.000Z");
  const ignore = "<IgnorePublicAcls>true</IgnorePublicAcls>";
  await s3(
    `PUT /${bucket}?publicAccessBlock`,
    `<PublicAccessBlockConfiguration>${ignore}</PublicAccessBlockConfiguration>`,
  );
  expect(textsIn(await s3(`GET /${bucket}?acl`), "Permission")).toEqual(["FULL_CONTROL"]);
});
