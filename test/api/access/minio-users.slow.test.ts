// biome-ignore-all lint/suspicious/noTemplateCurlyInString: these are policy variables

import { openEnvelope } from "../../../src/api/schemas/envelope.ts";
import { backUp } from "../../../src/cli/backup/back-up.ts";
import { restore } from "../../../src/cli/backup/restore.ts";
import { openTarget } from "../../../src/cli/backup/targets/open-target.ts";
import { Cask } from "../../../src/client/cask-on-node.ts";
import { Buckets } from "../../../src/model/buckets/buckets.ts";
import { sealed } from "../../support/access/envelope.ts";
import {
  allow,
  BOSS,
  deny,
  forEverybody,
  type PolicyNode,
  policy,
  startPolicyNode,
  type Who,
} from "../../support/access/policies.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const ANN = { name: "ann", secret: "secret-of-ann" };
const VERSIONING = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";

const folders = new TemporaryFolders();
let node: PolicyNode;
async function start(settings = {}) {
  node = await startPolicyNode(settings);
  for (const name of ["ann/a", "bob/a"]) await node.s3(BOSS, `PUT /docs/${name}`, name);
}
beforeEach(() => start());
afterEach(() => node.stop());
afterAll(() => folders.removeAll());

const admin = (line: string, body: string | object = "", who: Who = BOSS) =>
  node.s3(who, line.replace(" ", " /minio/admin/v3/"), typeof body === "string" ? body : sealed(body, who.secret));
const statuses = (who: Who | null, ...lines: string[]) =>
  Promise.all(lines.map(async (line) => (await node.s3(who, line)).status));
const reads = (who: Who) => statuses(who, "GET /docs/ann/a", "GET /docs/bob/a");

async function giveAnn(...statements: object[]) {
  expect((await admin("PUT add-canned-policy?name=own", policy(...statements))).body).toBe("");
  expect((await admin("PUT add-user?accessKey=ann", { secretKey: ANN.secret })).body).toBe("");
  await admin("PUT set-user-or-group-policy?userOrGroup=ann&policyName=own");
}

describe("a user policy", () => {
  test("covers the bucket with BUCKET/* only if it came through MinIO's API, and reads back unchanged", async () => {
    const statement = { ...allow("*", "docs/*"), Principal: "*" };
    await giveAnn(statement);
    expect(await statuses(ANN, "GET /docs", "GET /docs?location", "PUT /docs-too")).toEqual([200, 200, 403]);
    expect(await statuses(await node.keyWith("native", statement), "GET /docs")).toEqual([403]);
    expect((await admin("GET info-canned-policy?name=own")).body).toBe(policy(statement));
    await giveAnn(allow("*", "docs/ann/*"));
    expect(await statuses(ANN, "GET /docs", "PUT /docs/ann")).toEqual([403, 403]);
    await giveAnn(allow("*", "*"), deny("*", "docs/*"));
    expect((await node.s3(ANN, "PUT /docs?policy", forEverybody(allow("GetObject", "docs/*")))).status).toBe(403);
  });

  test("with GetObject reads the current version by its id, and older ones only with MinIO's meaning", async () => {
    await node.s3(BOSS, "PUT /docs?versioning", VERSIONING);
    const { headers } = await node.s3(BOSS, "PUT /docs/ann/a");
    const lines = [headers["x-amz-version-id"], "null"].map((id) => `GET /docs/ann/a?versionId=${id}`);
    const read = allow("GetObject", "docs/*");
    await giveAnn(read);
    expect(await statuses(ANN, ...lines)).toEqual([200, 200]);
    expect(await statuses(await node.keyWith("native", read), ...lines)).toEqual([200, 403]);
    expect(await statuses(await node.keyWith("native", read, deny("GetObjectVersion", "*")), ...lines)).toEqual([
      403, 403,
    ]);
  });

  test("without ListBucket allows no forced deletion of a prefix", async () => {
    const purge = async (key: string) =>
      (await node.s3(ANN, `DELETE /docs/${key}`, "", { "x-minio-force-delete": "true" })).status;
    await giveAnn(allow("DeleteObject", "docs/*"));
    expect(await purge("bob/")).toBe(403);
    expect(await purge("ann/a")).toBe(204);
    expect(await reads(BOSS)).toEqual([404, 200]);
  });

  test.each([
    { statements: [allow("*", "docs/*")], setting: 200, uploading: 200 },
    { statements: [allow("*", "*"), deny("PutBucketPolicy", "docs")], setting: 403, uploading: 403 },
    { statements: [allow("*", "docs/ann/*")], setting: 403, uploading: 200 },
    { statements: [allow("PutObject PutObjectAcl", "docs/ann/*")], setting: 200, uploading: 200 },
  ])("ties public ACLs to PutBucketPolicy, unless it names them (%#)", async ({ statements, setting, uploading }) => {
    const put = async (path: string, acl: string) =>
      (await node.s3(ANN, `PUT ${path}`, "", { "x-amz-acl": acl })).status;
    await giveAnn(...statements);
    expect(await put("/docs/ann/a?acl", "public-read")).toBe(setting);
    expect(await put("/docs/ann/new", "public-read")).toBe(uploading);
    expect(await put("/docs/ann/a?acl", "private")).toBe(200);
  });

  test("gives each user a prefix by a variable", async () => {
    await giveAnn(allow("GetObject", "docs/${aws:username}/* docs/${jwt:sub}*"));
    await node.operate("/keys/", {
      name: "bob",
      right: "read",
      buckets: "",
      policies: "own",
      key_secret: "secret-of-bob",
    });
    expect([await reads(ANN), await reads({ name: "bob", secret: "secret-of-bob" })]).toEqual([
      [200, 403],
      [403, 200],
    ]);
  });

  test("tests the source of a copied part", async () => {
    await giveAnn(allow("*", "*"), deny("PutObject", "*", { StringLike: { "s3:x-amz-copy-source": "docs/bob/*" } }));
    const id = /<UploadId>(.*?)</.exec((await node.s3(ANN, "POST /docs/copy?uploads")).body)?.[1];
    const copy = async (source: string) =>
      (await node.s3(ANN, `PUT /docs/copy?partNumber=1&uploadId=${id}`, "", { "x-amz-copy-source": source })).status;
    expect(await copy("docs/ann/a")).toBe(200);
    expect(await copy("docs/bob/a")).toBe(403);
  });

  test("tests S3's headers only in the API that carries them out", async () => {
    const headers = { "x-amz-storage-class": "STANDARD" };
    await giveAnn(allow("PutObject", "docs/*", { StringEquals: { "s3:x-amz-storage-class": "STANDARD" } }));
    const sent = [
      node.s3(ANN, "PUT /docs/a", "", headers),
      node.s3(ANN, "PUT /docs/a"),
      node.http(ANN, "PUT /files/docs/a", "", headers),
    ];
    expect((await Promise.all(sent)).map(({ status }) => status)).toEqual([200, 403, 403]);
  });
});

describe("a bucket policy", () => {
  const set = async (...statements: object[]) =>
    expect((await node.s3(BOSS, "PUT /docs?policy", forEverybody(...statements))).body).toBe("");
  const servedTo = async (headers: object) => {
    const answers = [
      await node.s3(null, "GET /docs/ann/a", "", headers),
      await node.http(null, "GET /files/docs/ann/a", "", headers),
    ];
    return answers.filter(({ status }) => status === 200).length;
  };

  test.each([
    ["", "127.0.0.0/8", "10.0.0.1", 0],
    ["", "10.0.0.0/8", "10.0.0.1", 0],
    ["127.0.0.1", "10.0.0.0/8", "10.0.0.1", 2],
    ["127.0.0.1", "10.0.0.0/8", "10.0.0.1, 192.0.2.1", 0],
    ["127.0.0.1,192.0.2.0/24", "2001:db8::/32", "2001:db8::1, 192.0.2.1", 2],
    ["127.0.0.1", "0.0.0.0/0", "unknown", 0],
  ])(
    "with the proxies '%s' and the network %s, a request forwarded for %s is served on %i ports",
    async (proxies, network, forwarded, count) => {
      await node.stop();
      await start({ CASK_TRUSTED_PROXIES: proxies });
      const source = { "aws:SourceIp": network };
      for (const statements of [
        [allow("GetObject", "docs/*", { IpAddress: source })],
        [allow("GetObject", "docs/*"), deny("GetObject", "docs/*", { NotIpAddress: source })],
      ]) {
        await set(...statements);
        expect(await servedTo({ "x-forwarded-for": forwarded })).toBe(count);
      }
    },
  );

  test("without statements makes the bucket private", async () => {
    await set(allow("GetObject", "docs/*"));
    await set();
    expect(await servedTo({})).toBe(0);
    expect(await statuses(BOSS, "GET /docs?policy")).toEqual([404]);
  });

  test("admits by the referer, and share links are signed then", async () => {
    await set(allow("GetObject", "docs/*", { StringLike: { "aws:Referer": "https://shop.example/*" } }));
    expect(await servedTo({ referer: "https://shop.example/a" })).toBe(2);
    expect(await servedTo({ referer: "https://other.example/" })).toBe(0);
    expect(await servedTo({})).toBe(0);
    expect((await node.http(BOSS, "GET /files/docs/?share=ann/a")).body).toContain("signature=");
  });

  test("reveals a missing object only where everybody may list", async () => {
    await set(allow("GetObject", "docs/*"), allow("ListBucket", "docs", { StringLike: { "s3:prefix": "ann/*" } }));
    expect(await statuses(null, "GET /docs/ann/none", "HEAD /docs/ann/none", "GET /docs/bob/none")).toEqual([
      404, 404, 403,
    ]);
    expect((await node.http(null, "GET /files/docs/ann/none")).status).toBe(404);
    expect((await node.http(null, "GET /files/docs/bob/none")).status).toBe(401);
  });

  test("with s3:* opens the objects, but neither private ones nor the settings", async () => {
    await set(allow("*", "docs docs/*"));
    await node.s3(BOSS, "PUT /docs/bob/a?acl", "", { "x-amz-acl": "private" });
    const copy = async (name: string) =>
      (await node.s3(null, "PUT /docs/copy", "", { "x-amz-copy-source": `docs/${name}` })).status;
    expect(await copy("ann/a")).toBe(200);
    expect(await copy("bob/a")).toBe(403);
    expect(await statuses(null, "GET /docs", "DELETE /docs?policy", "GET /docs?versions")).toEqual([200, 403, 403]);
  });
});

describe("a service account", () => {
  const JOB = { name: "job", secret: "secret-of-job" };
  const add = async (fields: object, who = BOSS) =>
    (await admin("PUT add-service-account", { accessKey: JOB.name, secretKey: JOB.secret, ...fields }, who)).status;
  const limit = (resource: string) => JSON.parse(policy(allow("*", resource)));

  test("never exceeds its parent or its own policy, and ends with the parent", async () => {
    await giveAnn(allow("*", "docs/${aws:username}/*"));
    expect(await add({ policy: limit("*") }, ANN)).toBe(200);
    expect(await reads(JOB)).toEqual([200, 403]);
    await giveAnn(allow("*", "*"));
    expect((await admin("POST update-service-account?accessKey=job", { newPolicy: limit("docs/bob/*") })).status).toBe(
      204,
    );
    await admin("PUT add-user?accessKey=ann", { secretKey: "a-new-password" });
    expect(await reads(JOB)).toEqual([403, 200]);
    const listed = await openEnvelope((await admin("GET list-service-accounts?user=ann")).bytes, BOSS.secret);
    expect(JSON.parse(listed).accounts).toMatchObject([{ accessKey: "job", expiration: "1970-01-01T00:00:00Z" }]);
    await admin("PUT set-user-status?accessKey=ann&status=disabled");
    expect(await reads(JOB)).toEqual([403, 403]);
    await admin("DELETE remove-user?accessKey=ann");
    await giveAnn(allow("*", "*"));
    expect(await reads(JOB)).toEqual([403, 403]);
  });

  test("of the root user can't escape its policy, and no other user can manage it", async () => {
    await giveAnn(allow("*", "*"));
    expect(await add({ policy: limit("docs/ann/*") })).toBe(200);
    const attempts = [
      ...[JOB, ANN].map((who) => admin("POST update-service-account?accessKey=job", { newPolicy: {} }, who)),
      ...[JOB, ANN].map((who) => admin("PUT add-service-account", { targetUser: "boss" }, who)),
      ...["/keys/", "/backup/", "/files/docs/bob/a"].map((path) => node.http(JOB, `GET ${path}`)),
      node.assume(JOB),
    ];
    expect((await Promise.all(attempts)).map(({ status }) => status)).toEqual(attempts.map(() => 403));
    expect(await reads(JOB)).toEqual([200, 403]);
    await giveAnn(allow("*", "*"), { Effect: "Deny", Action: "admin:CreateServiceAccount" });
    expect(await add({ accessKey: "own" }, ANN)).toBe(403);
  });

  test("that an administrator has disabled can't be enabled by its parent", async () => {
    const setStatus = async (newStatus: string, who: Who) =>
      (await admin("POST update-service-account?accessKey=job", { newStatus }, who)).status;
    await giveAnn(allow("*", "*"));
    await add({}, ANN);
    await setStatus("off", ANN);
    expect(await setStatus("on", ANN)).toBe(204);
    await setStatus("off", BOSS);
    await setStatus("off", ANN);
    expect(await setStatus("on", ANN)).toBe(403);
    expect(await reads(JOB)).toEqual([403, 403]);
    await setStatus("on", BOSS);
    expect(await reads(JOB)).toEqual([200, 200]);
  });

  test("needs a parent with an identity, or an administrator", async () => {
    await node.stop();
    await start({ CASK_ACCESS_KEYS: "boss:secret-of-boss:admin,app:secret-of-app:read" });
    expect(await add({ targetUser: "app" })).toBe(400);
    expect(await add({ targetUser: "nobody" })).toBe(404);
  });

  test("is restored only together with its parent", async () => {
    await giveAnn(allow("*", "*"));
    await add({ targetUser: "ann", policy: limit("docs/ann/*") });
    const target = openTarget(await folders.make());
    const onProblem = jest.fn();
    const options = () => ({
      cask: new Cask({ nodes: node.url, token: BOSS.secret }),
      target,
      bytesPerSecond: 2 ** 30,
      onProblem,
      keys: true,
    });
    await backUp(options());
    await node.stop();
    await start();
    await giveAnn(allow("*", "*"));
    await restore(options());
    expect(await reads(JOB)).toEqual([403, 403]);
    await admin("DELETE remove-user?accessKey=ann");
    await restore(options());
    expect(await reads(ANN)).toEqual([403, 403]);
    expect(await reads(JOB)).toEqual([403, 403]);
    await restore({ ...options(), rollbackAccess: true });
    expect(await reads(JOB)).toEqual([200, 403]);
    expect(onProblem.mock.calls).toEqual([[expect.stringContaining("user ann, its parent, is not the saved one")]]);
  });
});

test("mc quota limits a bucket, and mc admin info counts its objects", async () => {
  await admin("PUT set-bucket-quota?bucket=docs", '{"quota":12,"quotatype":"hard"}');
  expect(JSON.parse((await admin("GET get-bucket-quota?bucket=docs")).body)).toMatchObject({ quota: 12 });
  expect((await node.s3(BOSS, "PUT /docs/more", "too much")).status).toBeGreaterThanOrEqual(400);
  expect((await admin("PUT set-bucket-quota?bucket=docs", '{"rate":1}')).status).toBe(400);
  await admin("PUT set-bucket-quota?bucket=docs", "{}");
  expect((await node.s3(BOSS, "PUT /docs/more", "too much")).status).toBe(200);
  expect(JSON.parse((await admin("GET info")).body)).toMatchObject({ objects: { count: 3 }, usage: { size: 18 } });
});

test("a new bucket closes the history of one that vanished under an older release", async () => {
  const retain = jest.spyOn(Buckets.prototype, "retain").mockResolvedValue();
  await node.http(BOSS, "PUT /files/former/contract", "text");
  await node.http(BOSS, "DELETE /files/former/contract");
  retain.mockRestore();
  await giveAnn(allow("*", "former/*"));
  expect(await statuses(ANN, "PUT /former")).toEqual([200]);
  expect(JSON.parse((await node.http(ANN, "GET /files/former/?deleted")).body).files).toEqual([]);
  expect((await node.http(BOSS, "GET /files/former/?deleted")).body).toContain("contract");
});
