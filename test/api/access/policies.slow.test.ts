import { OPERATIONS } from "../../../src/api/s3/operations.ts";
import {
  allow,
  BOSS,
  deny,
  FORM,
  forEverybody,
  type PolicyNode,
  policy,
  startPolicyNode,
  type Who,
} from "../../support/access/policies.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { printedBy } from "../../support/processes/printed.ts";

const ALL = allow("*", "*");
const SECRET = "HIDDEN-CONTENT";
const PAGE = { accept: "text/html" };
const BUCKETS = ["docs", "cache", "cockatiel"];
const statuses = async (...answers: Promise<{ status: number }>[]) =>
  (await Promise.all(answers)).map(({ status }) => status);
let node: PolicyNode;
let cockatiel: string;
let version: string;

beforeAll(async () => {
  const [port] = await freePorts(1);
  cockatiel = `http://127.0.0.1:${port}`;
  node = await startPolicyNode({ CASK_COCKATIEL_PORT: `${port}` });
  await node.s3(
    BOSS,
    "PUT /docs?versioning",
    "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
  );
  for (const bucket of BUCKETS) await node.http(BOSS, `PUT /files/${bucket}/no/hidden`, SECRET);
  version = String(
    (await node.s3(BOSS, "PUT /docs/no/hidden", SECRET, { "x-amz-acl": "public-read" })).headers["x-amz-version-id"],
  );
  await node.s3(BOSS, "PUT /docs/yes/a", "own");
});
afterAll(() => node.stop());
afterEach(() => Promise.all(BUCKETS.map((bucket) => node.s3(BOSS, `DELETE /${bucket}?policy`))));

const putPolicy = async (...all: object[]) =>
  expect((await node.s3(BOSS, "PUT /docs?policy", forEverybody(...all))).status).toBe(204);

/** Returns the requests that are not refused. */
async function waysToHidden(who: Who): Promise<string[]> {
  const { s3, http } = node;
  const now = new Date().toISOString();
  const file = "/files/docs/no/hidden";
  const ofS3 = ["GET", "HEAD", "DELETE"].flatMap((method) => [
    `${method} /docs/no/hidden`,
    `${method} /docs/no%2Fhidden?versionId=${version}`,
  ]);
  const ofHttp = [
    ...["GET", "PUT", "DELETE"].flatMap((method) => [`${method} ${file}`, `${method} /cache/no/hidden`]),
    ...[`version_id=${version}`, `as_of=${now}`].map((query) => `GET ${file}?${query}`),
    ...["undelete", "uploads", `restore=${version}`].map((query) => `POST ${file}?${query}`),
    ...["share", "details"].map((name) => `GET /files/docs/?${name}=no/hidden`),
  ];
  const ways = [
    ...[...ofS3, "PUT /docs/no/hidden", "POST /docs/no/b?uploads", "GET /docs/no/hidden?attributes"].map(
      (each) => [each, s3(who, each)] as const,
    ),
    ...["", `?versionId=${version}`].map(
      (query) =>
        [`copy${query}`, s3(who, "PUT /docs/copy", "", { "x-amz-copy-source": `docs/no/hidden${query}` })] as const,
    ),
    ...ofHttp.map((each) => [each, http(who, each)] as const),
    ...["GET /no/hidden", "DELETE /no/hidden", "PUT /./no/b"].map(
      (each) => [each, http(who, each, "", {}, cockatiel)] as const,
    ),
    ["copy form", http(who, "POST /files/docs/?details=yes/a", "action=copy&bucket=docs&name=no/b", FORM)] as const,
  ];
  const answers = await statuses(...ways.map(([, answer]) => answer));
  expect((await http(who, "GET /files/docs/?archive")).body).not.toContain(SECRET);
  const objects = ["", `<VersionId>${version}</VersionId>`].map((id) => `<Object><Key>no/hidden</Key>${id}</Object>`);
  expect(
    (await s3(who, "POST /docs?delete", `<Delete>${objects.join("")}</Delete>`)).body.match(/AccessDenied/g),
  ).toHaveLength(2);
  expect((await s3(who, "GET /docs/yes/a")).body).toBe("own");
  return ways.filter((_, i) => answers[i] !== 403 && answers[i] !== 401).map(([name]) => name);
}

describe("no route, version or API passes the Deny", () => {
  const DENY = deny("GetObject PutObject DeleteObject", "*/no/*");

  test("of a key, also not in its sessions", async () => {
    const key = await node.keyWith("app", ALL, DENY);
    expect(await waysToHidden(key)).toEqual([]);
    // The main port knows no sessions, and the file is public for strangers.
    expect(await waysToHidden(await node.session(key, ALL))).toEqual(["GET /files/docs/no/hidden"]);
  });

  test("of a bucket, also not an earlier presigned URL or a public ACL", async () => {
    const { path } = JSON.parse((await node.http(BOSS, "GET /files/cache/?share=no/hidden")).body);
    for (const bucket of BUCKETS) await node.s3(BOSS, `PUT /${bucket}?policy`, forEverybody(DENY));
    expect(await waysToHidden(BOSS)).toEqual([]);
    expect(await statuses(node.http(null, `GET ${path}`), node.s3(null, "GET /docs/no/hidden"))).toEqual([403, 403]);
  });

  test("of the action of an operation", async () => {
    for (const { name, request, action } of OPERATIONS.filter(
      ({ headers }) => !headers?.includes("x-amz-copy-source"),
    )) {
      const path = request.replace("bucket", "docs").replace(/^(PUT.*)uploadId/, "$1partNumber=1&uploadId");
      const { status } = await node.s3(await node.session(BOSS, ALL, deny(action.slice(3), "*")), path);
      expect([name, status]).toEqual([name, 403]);
    }
  });
});

test("all lists keep to the prefix of a condition", async () => {
  const key = await node.keyWith(
    "app",
    allow("GetObject", "docs/*"),
    allow("ListBucket*", "docs", { StringLike: { "s3:prefix": "yes/*" } }),
  );
  for (const query of [
    "",
    "versions",
    "deleted",
    "archive",
    "search=idd",
    `as_of=${new Date().toISOString()}`,
    "create",
  ]) {
    for (const headers of [{}, PAGE])
      expect((await node.http(key, `GET /files/docs/?${query}&prefix=no/`, "", headers)).body).not.toMatch(
        /no(\/|%2F)hidden|HIDDEN/,
      );
  }
  const lists = (prefix: string) =>
    statuses(node.s3(key, `GET /docs?prefix=${prefix}`), node.http(key, `GET /files/docs/?versions&prefix=${prefix}`));
  expect([await lists("yes%2F"), await lists("")].flat()).toEqual([200, 200, 403, 403]);
  expect(JSON.parse((await node.http(key, "GET /files/")).body).buckets).toEqual(["docs"]);
});

test("everybody writes where a policy says so, but publishes nothing, and only until that is restricted", async () => {
  await putPolicy(allow("PutObject DeleteObject", "docs/in/*"));
  const put = (name: string, headers = {}) => node.s3(null, `PUT /docs/${name}`, "x", headers);
  expect(await statuses(put("in/a"), node.http(null, "PUT /files/docs/in/b"))).toEqual([200, 201]);
  const others = [
    put("out"),
    put("in/../a"),
    put("in/a", { "x-amz-acl": "public-read" }),
    node.s3(null, "GET /docs/in/a"),
    node.s3(null, "DELETE /docs/in/a?versionId=null"),
  ];
  expect(new Set(await statuses(...others))).toEqual(new Set([403]));
  expect((await node.s3(BOSS, "GET /docs?policyStatus")).body).toContain("true");
  const flags = "<RestrictPublicBuckets>true</RestrictPublicBuckets><BlockPublicPolicy>true</BlockPublicPolicy>";
  await node.s3(
    BOSS,
    "PUT /docs?publicAccessBlock",
    `<PublicAccessBlockConfiguration>${flags}</PublicAccessBlockConfiguration>`,
  );
  expect((await put("in/a")).status).toBe(403);
  await putPolicy(deny("GetObject", "docs/*"));
  expect((await node.s3(BOSS, "GET /docs/yes/a")).status).toBe(403);
  await node.s3(BOSS, "DELETE /docs?publicAccessBlock");
});

test.each([
  ["false", 403],
  ["true", 200],
])("with CASK_TLS_PROXY=%s, a Deny of plain HTTP answers a proxy's header with %i", async (setting, status) => {
  const { s3, stop, keyWith } = await startPolicyNode({ CASK_TLS_PROXY: setting });
  await s3(
    BOSS,
    "PUT /docs?policy",
    forEverybody(deny("*", "docs docs/*", { Bool: { "aws:SecureTransport": "false" } })),
  );
  const answers = await statuses(
    s3(BOSS, "PUT /docs/a"),
    s3(BOSS, "PUT /docs/a", "", { "x-forwarded-proto": "https" }),
    s3(await keyWith("app", ALL), "DELETE /docs?policy"),
  );
  answers.push((await s3(BOSS, "DELETE /docs?policy")).status);
  await stop();
  expect(answers).toEqual([403, status, 403, 204]);
});

test("a condition on the ACL holds for each way to set one, and lets multipart uploads continue", async () => {
  const everybody = "http://acs.amazonaws.com/groups/global/AllUsers";
  const xml = `<AccessControlPolicy><AccessControlList><Grant><Grantee><URI>${everybody}</URI></Grantee><Permission>READ</Permission></Grant></AccessControlList></AccessControlPolicy>`;
  await putPolicy(deny("PutObjectAcl", "docs/*", { StringEquals: { "s3:x-amz-acl": "public-read" } }));
  const ways = [
    node.s3(BOSS, "PUT /docs/yes/a?acl", xml),
    node.s3(BOSS, "PUT /docs/b", "", { "x-amz-grant-read": `uri="${everybody}"` }),
    node.http(BOSS, "POST /files/docs/?details=yes/a", "action=public", FORM),
  ];
  expect(await statuses(...ways)).toEqual([403, 403, 403]);
  await putPolicy(deny("PutObject", "docs/*", { Null: { "s3:x-amz-acl": "true" } }));
  const id = /<UploadId>(\w+)/.exec(
    (await node.s3(BOSS, "POST /docs/b?uploads", "", { "x-amz-acl": "private" })).body,
  )?.[1];
  expect(
    await statuses(
      node.s3(BOSS, `PUT /docs/b?partNumber=1&uploadId=${id}`, "x"),
      node.s3(BOSS, "POST /docs/b?uploads"),
    ),
  ).toEqual([200, 403]);
});

test("a copy reveals no denied tags, and a restore publishes nothing without the action for that", async () => {
  const key = await node.keyWith("app", ALL, deny("GetObjectTagging PutObjectAcl", "docs/tagged"));
  const { headers } = await node.s3(BOSS, "PUT /docs/tagged", "x", {
    "x-amz-tagging": "a=private",
    "x-amz-acl": "public-read",
  });
  await node.s3(key, "PUT /docs/copied", "", { "x-amz-copy-source": "docs/tagged" });
  expect(await node.s3(key, "GET /docs/copied?tagging")).toMatchObject({
    status: 200,
    body: expect.not.stringContaining("private"),
  });
  for (const query of ["undelete", `restore=${headers["x-amz-version-id"]}`]) {
    await node.s3(BOSS, "DELETE /docs/tagged");
    expect((await node.http(key, `POST /files/docs/tagged?${query}`)).status).toBe(201);
    expect((await node.s3(null, "GET /docs/tagged")).status).toBe(403);
  }
});

test("the console's form for public objects keeps a Deny", async () => {
  await putPolicy(deny("GetObject", "docs/no/*"));
  await node.http(BOSS, "POST /files/docs/?settings=access", "public=some&prefixes=no/%0Ayes/", FORM);
  expect(await statuses(node.s3(null, "GET /docs/yes/a"), node.s3(null, "GET /docs/no/hidden"))).toEqual([200, 403]);
});

test("a node without keys refuses a Deny and temporary credentials", async () => {
  const open = await startPolicyNode({ CASK_ACCESS_KEYS: "" });
  expect(
    await statuses(open.s3(BOSS, "PUT /docs?policy", forEverybody(deny("*", "docs"))), open.assume(BOSS)).finally(
      open.stop,
    ),
  ).toEqual([501, 400]);
});

test("cask key names the deciding statement, and a client does not learn it", async () => {
  const key = await node.keyWith("told", allow("GetObject", "docs/*"), { ...deny("*", "docs/no/*"), Sid: "<Mine>" });
  const cask = async (line: string) => (await printedBy(node.url, `--token ${BOSS.secret} key ${line}`)).join();
  expect(await cask("can told getobject docs/no/a")).toBe('no: denied by the statement "<Mine>" of the policy told');
  expect(await cask("can told s3:PutObject docs/a")).toBe("no: no statement allows it");
  await cask("attach told writeonly");
  expect(await cask("can told s3:PutObject docs/a")).toBe("yes: allowed by the statement 1 of the policy writeonly");
  expect((await node.s3(key, "GET /docs/no/a")).body).not.toContain("Mine");
  for (const path of ["/keys/", "/keys/can/?name=told&action=GetObject&place=docs/no/a"])
    expect((await node.http(BOSS, `GET ${path}`, "", PAGE)).body).toContain("&lt;Mine&gt;");
  await cask("disable told");
  expect(await cask("list")).toMatch(/told +policy +told,writeonly .* disabled/);
  await expect(cask("policy remove told")).rejects.toThrow("attached to told");
  await expect(cask("attach told none")).rejects.toThrow("no policy none");
  await expect(cask("add chief * --right admin --policies told")).rejects.toThrow("no policy can limit it");
  await cask("detach told told");
  expect(await cask("policy remove told")).toBe("removed the policy told");
});

test("a backup keeps keys with their policies, and can't be changed to allow more", async () => {
  await node.operate("/policies/", { name: "limit", policy: policy(deny("*", "docs/no/*")) });
  const key = { name: "saved", secret: "secret-of-saved" };
  await node.operate("/keys/", {
    name: key.name,
    right: "write",
    buckets: "docs",
    policies: "limit",
    key_secret: key.secret,
  });
  const lines = (await node.http(BOSS, "GET /backup/")).body.split("\n");
  const [ofPolicy = "", ofKey = ""] = ["limit", "saved"].map((name) =>
    lines.find((line) => line.includes(`"name":"${name}"`)),
  );
  const other = await startPolicyNode();
  const restore = async (line: string) => (await other.http(BOSS, "POST /backup/", `${line}\n`)).status;
  const writes = () => statuses(other.s3(key, "PUT /docs/a"), other.s3(key, "PUT /docs/no/a"));
  try {
    expect(await restore(ofKey.replace('"policies":["limit"],', ""))).toBe(400);
    expect(await restore(ofPolicy.replace("limit", "readonly"))).toBe(400);
    expect([await restore(ofKey), ...(await writes())]).toEqual([200, 403, 403]);
    expect([await restore(ofPolicy), ...(await writes())]).toEqual([200, 200, 403]);
  } finally {
    await other.stop();
  }
});
