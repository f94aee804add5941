import { createHmac, randomBytes } from "node:crypto";
import { once } from "node:events";
import { request } from "node:http";
import { backUp } from "../../src/backup/back-up.ts";
import { openTarget } from "../../src/backup/open-target.ts";
import { type RestoreOptions, restore } from "../../src/backup/restore.ts";
import { Cask } from "../../src/client/cask-on-node.ts";
import { pathTo } from "../../src/protocol/routes.ts";
import {
  allow,
  BOSS,
  deny,
  forEverybody,
  type PolicyNode,
  policy,
  startPolicyNode,
  type Who,
} from "../support/access/policies.ts";
import { TemporaryFolders } from "../support/processes/temporary-folder.ts";

const BLOCK =
  "<PublicAccessBlockConfiguration><IgnorePublicAcls>true</IgnorePublicAcls></PublicAccessBlockConfiguration>";
const PUBLIC = allow("GetObject", "docs/*");
const NO_PAY = deny("GetObject", "docs/pay/*");
const ALL = allow("*", "docs docs/*");

const folders = new TemporaryFolders();
let node: PolicyNode;
beforeEach(async () => {
  node = await startPolicyNode();
});
afterEach(() => node.stop());
afterAll(() => folders.removeAll());

const must = async (line: string, body = "", headers = {}) =>
  expect((await node.s3(BOSS, line, body, headers)).status).toBeLessThan(300);
const status = async (who: Who | null, line: string, headers = {}) => (await node.http(who, line, "", headers)).status;
const reads = (who: Who | null, ...names: string[]) =>
  Promise.all(names.map(async (name) => (await node.s3(who, `GET /docs/${name}`)).status));

async function fill(...statements: object[]) {
  for (const name of ["logo", "pay/1"]) await must(`PUT /docs/${name}`, name);
  if (statements.length > 0) await must("PUT /docs?policy", forEverybody(...statements));
}

describe("the history of a deleted bucket", () => {
  let reader: Who;
  let paths: string[];
  const past = (who: Who) => Promise.all(paths.map((path) => status(who, `GET ${path}`)));
  beforeEach(async () => {
    reader = await node.keyWith("reader", ALL);
    await fill(NO_PAY);
    const { files } = JSON.parse((await node.http(BOSS, "GET /files/docs/?versions")).body);
    paths = files.map(({ name, version_id }: Record<string, string>) => `/files/docs/${name}?version_id=${version_id}`);
    for (const path of ["/logo", "/pay/1", ""]) await must(`DELETE /docs${path}`);
  });

  test("stays open to its readers except for its Deny, however often the name is used again", async () => {
    for (let i = 0; i < 6; i++) {
      expect(await past(reader)).toEqual([200, 403]);
      for (const method of ["PUT", "DELETE"]) await must(`${method} /docs`);
    }
    expect(await status(reader, "POST /files/docs/pay/1?undelete")).toBe(403);
  });

  test("is closed to the next owner of the name, who has a history of its own", async () => {
    const next = await node.keyWith("next", ALL);
    for (const line of ["PUT /docs", "PUT /docs/own", "DELETE /docs/own"]) await node.s3(next, line);
    expect(await past(next)).toEqual([403, 403]);
    for (const query of ["versions", "versions&delimiter=/", "deleted"]) {
      expect(new Set((await node.http(next, `GET /files/docs/?${query}`)).body.match(/own|logo|pay/g))).toEqual(
        new Set(["own"]),
      );
      expect((await node.http(reader, `GET /files/docs/?${query}`)).body).toContain("logo");
    }
    expect(await status(next, "POST /files/docs/logo?undelete")).toBe(403);
    expect(await status(next, "POST /files/docs/own?undelete")).toBe(201);
  });

  test("returns with its restrictions, which an administrator can then lift", async () => {
    await must("PUT /docs");
    await must("PUT /docs?policy", forEverybody(PUBLIC));
    expect(await status(BOSS, "POST /files/docs/logo?undelete")).toBe(201);
    expect(await reads(null, "logo")).toEqual([403]);
    expect(await status(BOSS, "POST /files/docs/pay/1?undelete")).toBe(201);
    expect(await reads(reader, "logo", "pay/1")).toEqual([200, 403]);
    await must("DELETE /docs?policy");
    expect(await status(BOSS, `POST ${paths[0]?.replace("version_id", "restore")}`)).toBe(200);
    expect(await reads(reader, "pay/1")).toEqual([200]);
  });
});

test("the feed answers 410 to a reader who has lost the history of a deleted bucket", async () => {
  const kept = await node.keyWith("kept", ALL);
  const changed = await node.keyWith("changed", ALL);
  const feed = (who: Who, cursor: string) => node.http(who, `GET /files/docs/?events&cursor=${cursor}`);
  await must("PUT /docs/logo");
  const { cursor } = JSON.parse((await feed(changed, "now")).body);
  for (const line of ["DELETE /docs/logo", "DELETE /docs", "PUT /docs"]) await must(line);
  await node.operate("/policies/", { name: "changed", policy: policy(ALL, NO_PAY) });
  expect((await feed(kept, cursor)).body).toContain("logo");
  expect((await feed(changed, cursor)).status).toBe(410);
  for (const from of [
    JSON.parse((await feed(changed, "now")).body).cursor,
    new Date(Date.now() - 600_000).toISOString(),
  ])
    expect(JSON.parse((await feed(changed, from)).body).events).toEqual([]);
});

test("an upload that outlasts its bucket does not create it again", async () => {
  const headers = { authorization: `Bearer ${BOSS.secret}`, expect: "100-continue", "content-length": 1 };
  const upload = request(`${node.url}/files/docs/late`, { method: "PUT", headers });
  await once(upload, "continue");
  await must("HEAD /docs");
  await must("DELETE /docs");
  const [response] = await once(upload.end("x"), "response");
  expect(response.resume().statusCode).toBe(503);
  expect((await node.s3(BOSS, "HEAD /docs")).status).toBe(404);
});

describe("a restore", () => {
  /** Returns the function that restores it, and resolves with the problems. */
  async function backup() {
    const target = openTarget(await folders.make());
    const common = () => ({ cask: new Cask({ nodes: node.url, token: BOSS.secret }), target, bytesPerSecond: 2 ** 30 });
    await backUp({ ...common(), onProblem: () => undefined });
    return async (options: Partial<RestoreOptions> = {}) => {
      const problems: string[] = [];
      await restore({ ...common(), ...options, onProblem: (text) => problems.push(text) });
      return problems;
    };
  }
  async function loseDisk(settings = {}) {
    await node.stop();
    node = await startPolicyNode(settings);
  }

  test.each([
    ["a Deny", [PUBLIC, NO_PAY], [PUBLIC], [200, 403, 200]],
    ["the privacy of the saved bucket", [], [PUBLIC], [403, 403, 403]],
    ["the narrower grant", [allow("GetObject", "docs/logo*")], [PUBLIC], [200, 403, 403]],
    ["the privacy of the new bucket", [PUBLIC], [], [403, 403, 403]],
  ])("into a new bucket with an object keeps %s", async (_, saved, present, expected) => {
    await fill(...saved);
    const run = await backup();
    await loseDisk();
    if (present.length > 0) await must("PUT /docs?policy", forEverybody(...present));
    await must("PUT /docs/new");
    for (const _ of ["first", "repeated"]) {
      expect(await run()).toEqual([]);
      expect(await reads(null, "logo", "pay/1", "new")).toEqual(expected);
    }
  });

  test("of a prefix keeps the public access block, and a later one adds the other settings", async () => {
    await must("PUT /docs/scans/1", "", { "x-amz-acl": "public-read" });
    await must("PUT /docs?publicAccessBlock", BLOCK);
    await must("PUT /docs?tagging", "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>");
    const run = await backup();
    await loseDisk({ buckets: [] });
    expect(await run({ place: "docs/scans/" })).toEqual([]);
    expect([await reads(BOSS, "scans/1"), await reads(null, "scans/1")]).toEqual([[200], [403]]);
    await run();
    await must("GET /docs?tagging");
  });

  test("into a bucket that was opened up leaves its settings alone, and publishes nothing", async () => {
    await fill(NO_PAY);
    const run = await backup();
    for (const line of ["DELETE /docs/logo", "DELETE /docs/pay/1", "PUT /docs/new"]) await must(line);
    await must("PUT /docs?policy", forEverybody(PUBLIC));
    expect(await run()).toEqual([expect.stringMatching(/^docs\/pay\/1: left out/)]);
    expect([await reads(BOSS, "logo", "pay/1"), await reads(null, "logo", "new")]).toEqual([
      [200, 404],
      [403, 200],
    ]);
  });

  const from = (network: string) => allow("GetObject", "docs/*", { IpAddress: { "aws:SourceIp": network } });
  const onlyFrom = (network: string) => deny("GetObject", "docs/*", { NotIpAddress: { "aws:SourceIp": network } });
  const HERE = "127.0.0.0/8";
  const ELSEWHERE = "10.0.0.0/8";
  test.each([
    ["an Allow for another network", [from(ELSEWHERE)], [from(HERE)], [200, 403]],
    ["a Deny for another network", [onlyFrom(ELSEWHERE)], [onlyFrom(HERE)], [404, 403]],
    ["a Deny of plain HTTP", [deny("GetObject", "docs/*", { Bool: { "aws:SecureTransport": false } })], [], [404, 403]],
    ["the same conditions", [from(HERE), onlyFrom(HERE)], [from(HERE), onlyFrom(HERE)], [200, 200]],
    ["an Allow without conditions", [PUBLIC], [from(HERE)], [200, 200]],
  ])("admits no new client if the saved policy had %s", async (_, saved, present, expected) => {
    await fill(...saved);
    const run = await backup();
    await must("DELETE /docs/logo");
    await must("PUT /docs?policy", forEverybody(...present, NO_PAY));
    await run();
    expect([...(await reads(BOSS, "logo")), ...(await reads(null, "logo"))]).toEqual(expected);
  });

  test("gives no access key another policy of the same name, and keeps the links of other keys", async () => {
    await fill();
    const narrow = await node.keyWith("narrow", ALL, NO_PAY);
    const other = await node.keyWith("other", ALL);
    const { path } = JSON.parse((await node.http(other, "GET /files/docs/?share=logo")).body);
    const run = await backup();
    await loseDisk();
    await node.operate("/policies/", { name: "narrow", policy: policy(ALL) });
    expect(await run({ keys: true })).toEqual([expect.stringMatching(/^the access key narrow: left out/)]);
    expect([await reads(narrow, "pay/1"), await status(null, `GET ${path}`)]).toEqual([[403], 200]);
  });

  test("with --replace leaves objects alone that were only re-encrypted since", async () => {
    await loseDisk({ CASK_ENCRYPTION_KEYS: randomBytes(32).toString("base64") });
    await fill();
    const run = await backup();
    await node.http(BOSS, `POST ${pathTo("encryption")}`);
    await run({ replace: true });
    expect((await node.s3(BOSS, "HEAD /docs/logo")).headers["x-amz-server-side-encryption"]).toBe("AES256");
  });

  test("revives no link of an access key that was added again", async () => {
    await fill();
    const share = async () =>
      JSON.parse((await node.http(await node.keyWith("app", ALL), "GET /files/docs/?share=logo")).body).path;
    const revoked = await share();
    await node.operate("/keys/remove/", { name: "app" });
    const valid = await share();
    const run = await backup();
    await loseDisk();
    await run({ keys: true });
    expect(await status(null, `GET ${revoked}`)).toBe(403);
    expect(await status(null, `GET ${valid}`)).toBe(200);
  });

  test("without the master key names the objects that need one, and restores the rest", async () => {
    await loseDisk({ CASK_ENCRYPTION_KEYS: randomBytes(32).toString("base64") });
    const rule =
      "<Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule>";
    for (const line of ["PUT /archive", "PUT /archive/earlier", "PUT /docs/plain"]) await must(line);
    await must(
      "PUT /archive?encryption",
      `<ServerSideEncryptionConfiguration>${rule}</ServerSideEncryptionConfiguration>`,
    );
    await must("PUT /archive/later");
    const run = await backup();
    await loseDisk();
    expect((await run()).map((text) => text.split(":")[0]).sort()).toEqual(["archive/earlier", "archive/later"]);
    expect(await reads(BOSS, "plain")).toEqual([200]);
  });
});

test("a link in the form of release 0.4 works until its key is removed, and does not revive", async () => {
  await fill();
  const { secret } = await node.keyWith("app", ALL);
  const signature = createHmac("sha256", secret).update('["cask link","docs","logo","9999999999"]').digest("hex");
  const link = `GET /files/docs/logo?by=app&until=9999999999&signature=${signature}`;
  expect(await status(null, link)).toBe(200);
  await node.operate("/keys/remove/", { name: "app" });
  const { path } = JSON.parse((await node.http(await node.keyWith("app", ALL), "GET /files/docs/?share=logo")).body);
  expect(await status(null, link)).toBe(403);
  expect(await status(null, `GET ${path}`)).toBe(200);
});

test("a write to /files/ neither creates a bucket nor schedules a deletion against a Deny", async () => {
  const app = await node.keyWith("app", allow("*", "*"), deny("CreateBucket DeleteObject", "*"));
  for (const line of ["PUT /files/mine/a", "POST /files/mine/a?uploads", "PUT /files/mine/"])
    expect(await status(app, line)).toBe(403);
  expect(await status(app, "PUT /files/docs/a", { "x-cask-expires": "9" })).toBe(403);
  expect(await status(app, "PUT /files/docs/a")).toBe(201);
});

test("a form with an endless field is refused before it ends", async () => {
  const headers = { "content-type": "multipart/form-data; boundary=x", "content-length": 2 ** 30 };
  const form = request(`${node.s3Url}/docs`, { method: "POST", headers }).on("error", () => undefined);
  form.write(`--x\r\nContent-Disposition: form-data; name="policy"\r\n\r\n${"a".repeat(2 ** 21)}`);
  expect((await once(form, "response"))[0].statusCode).toBe(400);
  form.destroy();
});
