import { randomBytes } from "node:crypto";
import { pathTo } from "../../../src/api/schemas/routes.ts";
import { backUp } from "../../../src/cli/backup/back-up.ts";
import { type RestoreOptions, restore } from "../../../src/cli/backup/restore.ts";
import { openTarget } from "../../../src/cli/backup/targets/open-target.ts";
import { Cask } from "../../../src/client/cask-on-node.ts";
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

/** Returns the status with which each of these objects is answered. `null` is an anonymous client. */
async function reads(who: Who | null, ...names: string[]) {
  const statuses: Record<string, number> = {};
  for (const name of names) statuses[name] = (await node.s3(who, `GET /docs/${name}`)).status;
  return statuses;
}

async function fill(...statements: object[]) {
  for (const name of ["logo", "pay/1"]) await must(`PUT /docs/${name}`, name);
  if (statements.length > 0) await must("PUT /docs?policy", forEverybody(...statements));
}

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
  /** Returns the function that restarts the node with its first master key. What it has stored by then is plaintext. */
  async function startWithoutMasterKey() {
    const root = await folders.make();
    const disk = { CASK_BACKEND: "disk", CASK_DISK_BACKEND_ROOT: root, CASK_STATE_DIR: root, CASK_KEEP_FREE: "0" };
    await loseDisk(disk);
    return async () => {
      await node.stop();
      node = await startPolicyNode({ ...disk, CASK_ENCRYPTION_KEYS: randomBytes(32).toString("base64") });
    };
  }

  test.each([
    ["a Deny", [PUBLIC, NO_PAY], [PUBLIC], { logo: 200, "pay/1": 403, new: 200 }],
    ["the privacy of the saved bucket", [], [PUBLIC], { logo: 403, "pay/1": 403, new: 403 }],
    ["the narrower grant", [allow("GetObject", "docs/logo*")], [PUBLIC], { logo: 200, "pay/1": 403, new: 403 }],
    ["the privacy of the new bucket", [PUBLIC], [], { logo: 403, "pay/1": 403, new: 403 }],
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
    expect(await reads(BOSS, "scans/1")).toEqual({ "scans/1": 200 });
    expect(await reads(null, "scans/1")).toEqual({ "scans/1": 403 });
    await run();
    await must("GET /docs?tagging");
  });

  test("into a bucket that was opened up leaves its settings alone, and publishes nothing", async () => {
    await fill(NO_PAY);
    const run = await backup();
    for (const line of ["DELETE /docs/logo", "DELETE /docs/pay/1", "PUT /docs/new"]) await must(line);
    await must("PUT /docs?policy", forEverybody(PUBLIC));
    expect(await run()).toEqual([expect.stringMatching(/^docs\/pay\/1: left out/)]);
    expect(await reads(BOSS, "logo", "pay/1")).toEqual({ logo: 200, "pay/1": 404 });
    expect(await reads(null, "logo", "new")).toEqual({ logo: 403, new: 200 });
  });

  const from = (network: string) => allow("GetObject", "docs/*", { IpAddress: { "aws:SourceIp": network } });
  const onlyFrom = (network: string) => deny("GetObject", "docs/*", { NotIpAddress: { "aws:SourceIp": network } });
  const HERE = "127.0.0.0/8";
  const ELSEWHERE = "10.0.0.0/8";
  test.each([
    ["an Allow for another network", [from(ELSEWHERE)], [from(HERE)], { admin: 200, anonymous: 403 }],
    ["a Deny for another network", [onlyFrom(ELSEWHERE)], [onlyFrom(HERE)], { admin: 404, anonymous: 403 }],
    [
      "a Deny of plain HTTP",
      [deny("GetObject", "docs/*", { Bool: { "aws:SecureTransport": false } })],
      [],
      { admin: 404, anonymous: 403 },
    ],
    ["the same conditions", [from(HERE), onlyFrom(HERE)], [from(HERE), onlyFrom(HERE)], { admin: 200, anonymous: 200 }],
    ["an Allow without conditions", [PUBLIC], [from(HERE)], { admin: 200, anonymous: 200 }],
  ])("admits no new client if the saved policy had %s", async (_, saved, present, expected) => {
    await fill(...saved);
    const run = await backup();
    await must("DELETE /docs/logo");
    await must("PUT /docs?policy", forEverybody(...present, NO_PAY));
    await run();
    expect(await reads(BOSS, "logo")).toEqual({ logo: expected.admin });
    expect(await reads(null, "logo")).toEqual({ logo: expected.anonymous });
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
    expect(await reads(narrow, "pay/1")).toEqual({ "pay/1": 403 });
    expect(await status(null, `GET ${path}`)).toBe(200);
  });

  test("brings back keys for blobs or metrics with just their rights", async () => {
    await fill();
    const app = { name: "app", secret: "secret-of-app" };
    const scraper = { name: "scraper", secret: "secret-of-scraper" };
    await node.operate("/keys/", { name: app.name, key_secret: app.secret, only: "blobs", right: "write" });
    await node.operate("/keys/", { name: scraper.name, key_secret: scraper.secret, only: "metrics", right: "read" });
    const run = await backup();
    await loseDisk();
    expect(await run({ keys: true })).toEqual([]);
    expect(await status(app, "POST /")).toBe(200);
    expect(await status(scraper, "POST /")).toBe(403);
    expect((await node.http(scraper, "GET /status/")).body).toContain("may only read metrics");
    expect(await reads(app, "logo")).toEqual({ logo: 403 });
    expect(await reads(scraper, "logo")).toEqual({ logo: 403 });
  });

  test("with --replace leaves objects alone that were only re-encrypted since", async () => {
    const addMasterKey = await startWithoutMasterKey();
    await fill();
    const run = await backup();
    await addMasterKey();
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
    const addMasterKey = await startWithoutMasterKey();
    const rule =
      "<Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule>";
    for (const line of ["PUT /archive", "PUT /archive/earlier", "PUT /docs/plain"]) await must(line);
    await addMasterKey();
    await must(
      "PUT /archive?encryption",
      `<ServerSideEncryptionConfiguration>${rule}</ServerSideEncryptionConfiguration>`,
    );
    await must("PUT /archive/later");
    const run = await backup();
    await loseDisk();
    expect((await run()).map((text) => text.split(":")[0]).sort()).toEqual(["archive/earlier", "archive/later"]);
    expect(await reads(BOSS, "plain")).toEqual({ plain: 200 });
  });
});
