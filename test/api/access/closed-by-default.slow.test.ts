import { hash } from "node:crypto";
import { startNode } from "../../../src/server/node/start-node.ts";
import {
  allow,
  BOSS,
  forEverybody,
  type PolicyNode,
  startPolicyNode,
  type Who,
} from "../../support/access/policies.ts";
import { startNodes, untilFormed } from "../../support/processes/local-nodes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { librarySigner } from "../../support/s3/library-signer.ts";
import { sendRaw } from "../../support/s3/signed-request.ts";

const READER = { name: "reader", secret: "secret-of-reader" };
const WRITER = { name: "writer", secret: "secret-of-writer" };
const CASK_ACCESS_KEYS = `boss:${BOSS.secret}:admin,reader:${READER.secret}:read,writer:${WRITER.secret}:write`;
const VERSIONING = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";

const folders = new TemporaryFolders();
let node: PolicyNode;
beforeEach(async () => {
  node = await startPolicyNode({ CASK_ACCESS_KEYS, CASK_S3_API_ORIGINS: "*", CASK_ALLOWED_HOSTS: "*" });
});
afterEach(() => node.stop());
afterAll(() => folders.removeAll());

const status = async (who: Who | null, line: string) => (await node.http(who, line)).status;

async function presigned(who: Who, path: string, signingDate = new Date()): Promise<string> {
  const { host, hostname } = new URL(node.s3Url);
  const headers = { host, "x-amz-content-sha256": "UNSIGNED-PAYLOAD" };
  const request = { method: "GET", protocol: "http:", hostname, path, headers };
  const { query } = await librarySigner(who).presign(request, { signingDate, expiresIn: 3_600 });
  return `GET ${path}?${new URLSearchParams(query as Record<string, string>)}`;
}

describe("what was deleted or overwritten", () => {
  /** Returns the requests that would show the former content or name. */
  async function withdrawSecrets(): Promise<string[]> {
    for (const name of ["deleted", "replaced"]) await node.s3(BOSS, `PUT /docs/${name}`, "secret");
    const { files, now } = JSON.parse((await node.http(BOSS, "GET /files/docs/?versions")).body);
    await node.s3(BOSS, "DELETE /docs/deleted");
    await node.s3(BOSS, "PUT /docs/replaced", "harmless");
    const byId = files.map(({ name, version_id: id }: Record<string, string>) => `${name}?version_id=${id}`);
    return [...byId, `deleted?as_of=${now}`, `replaced?as_of=${now}`, `?as_of=${now}`, "?deleted"].map(
      (rest) => `GET /files/docs/${rest}`,
    );
  }

  test("is shown to those who may undo it, and not to readers", async () => {
    for (const line of await withdrawSecrets())
      expect([line, await status(READER, line), await status(WRITER, line)]).toEqual([line, 403, 200]);
    expect(JSON.parse((await node.http(READER, "GET /files/docs/?versions")).body).files).toHaveLength(1);
    const tabsFor = async (who: Who) => (await node.http(who, "GET /files/docs/", "", { accept: "text/html" })).body;
    expect(await tabsFor(READER)).not.toContain("Deleted objects");
    expect(await tabsFor(WRITER)).toContain("Deleted objects");
  });

  test("has no ETag in a reader's change feed", async () => {
    const { cursor } = JSON.parse((await node.http(BOSS, "GET /files/docs/?events")).body);
    await withdrawSecrets();
    const feedOf = async (who: Who) => (await node.http(who, `GET /files/docs/?events&cursor=${cursor}`)).body;
    expect(await feedOf(WRITER)).toContain(hash("md5", "secret"));
    expect(await feedOf(READER)).not.toContain(hash("md5", "secret"));
    expect(await feedOf(READER)).toContain(hash("md5", "harmless"));
  });

  test("stays readable as a noncurrent version in a bucket with versioning", async () => {
    await node.s3(BOSS, "PUT /docs?versioning", VERSIONING);
    for (const line of await withdrawSecrets()) expect([line, await status(READER, line)]).toEqual([line, 200]);
  });

  test("can't be erased by an anonymous client of an open node", async () => {
    const open = await startNode({ buckets: ["docs"] });
    const headers = { "content-type": "application/json" };
    const keep = async (seconds: number) =>
      (await fetch(`${open.url}/files/docs/`, { method: "PUT", headers, body: JSON.stringify({ keep: seconds }) }))
        .status;
    try {
      expect([await keep(0), await keep(30 * 86_400), await keep(8 * 86_400)]).toEqual([403, 200, 403]);
    } finally {
      await open.stop();
    }
  });
});

test("a share link outlives new tags, but opens no later object with its key", async () => {
  await node.s3(BOSS, "PUT /docs/report", "first");
  const link = `GET ${JSON.parse((await node.http(WRITER, "GET /files/docs/?share=report")).body).path}`;
  const tags = "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>";
  expect((await node.s3(BOSS, "PUT /docs/report?tagging", tags)).status).toBe(200);
  expect(await status(null, link)).toBe(200);
  await node.s3(BOSS, "DELETE /docs/report");
  await node.s3(BOSS, "PUT /docs/report", "second");
  expect(await status(null, link)).toBe(404);
  expect(await status(null, link.replace(/of=[^&]*&/, ""))).toBe(403);
});

test("a key that is removed and added again revives no presigned URL", async () => {
  await node.s3(BOSS, "PUT /docs/a", "a");
  const add = () => node.keyWith("app", allow("*", "docs/*"));
  const former = await presigned(await add(), "/docs/a", new Date(Date.now() - 2_000));
  expect((await node.s3(null, former)).status).toBe(200);
  await node.operate("/keys/remove/", { name: "app" });
  const later = await presigned(await add(), "/docs/a");
  expect([(await node.s3(null, former)).status, (await node.s3(null, later)).status]).toEqual([403, 200]);
});

describe("a foreign page in a browser of the office", () => {
  const PAGE = { origin: "https://foreign.example" };
  beforeEach(async () => {
    const office = { IpAddress: { "aws:SourceIp": "127.0.0.0/8" } };
    await node.s3(BOSS, "PUT /docs?policy", forEverybody(allow("GetObject DeleteObject", "docs/*", office)));
    await node.s3(BOSS, "PUT /docs/a", "a");
  });

  test("gets CORS only for signed requests", async () => {
    const allowed = async (line: string, more = {}) =>
      (await node.s3(null, line, "", { ...PAGE, ...more })).headers["access-control-allow-origin"];
    const deletion = { "access-control-request-method": "DELETE" };
    expect(await allowed("GET /docs/a")).toBeUndefined();
    expect(await allowed("GET /docs/a?Signature=")).toBeUndefined();
    expect(await allowed("OPTIONS /docs/a", deletion)).toBeUndefined();
    expect((await node.s3(null, "DELETE /docs/a", "", { ...PAGE, authorization: "Bearer x" })).status).not.toBe(204);
    expect(await allowed(await presigned(READER, "/docs/a"))).toBeDefined();
    const signing = { ...deletion, "access-control-request-headers": "authorization" };
    expect(await allowed("OPTIONS /docs/a", signing)).toBeDefined();
    expect((await node.s3(null, "GET /docs/a")).status).toBe(200);
  });

  test("gains nothing by pointing its own host name at the node", async () => {
    const browser = { "accept-language": "en", "user-agent": "Mozilla/5.0" };
    const statusAt = async (host: string) => (await node.s3(null, "GET /docs/a", "", { ...browser, host })).status;
    expect([await statusAt("foreign.example"), await statusAt("127.0.0.1")]).toEqual([403, 200]);
  });
});

describe("a copy of a cookie is refused after the logout", () => {
  const send = (url: string, method: string, path: string, headers = {}, body = "") =>
    sendRaw(url, { method, path, headers: { host: "store", ...headers }, body });
  const isLoggedIn = async (url: string, login: object) => (await send(url, "GET", "/config/", login)).status === 200;
  async function logInAndOut(url: string) {
    const { headers } = await send(url, "POST", "/login/", {}, `${new URLSearchParams(BOSS)}`);
    const login = { cookie: String(headers["set-cookie"]).split(";")[0] };
    expect(await isLoggedIn(url, login)).toBe(true);
    expect((await send(url, "POST", "/logout/", login)).status).toBe(204);
    return login;
  }

  test("and a restart", async () => {
    const root = await folders.make();
    const disk = { CASK_BACKEND: "disk", CASK_DISK_BACKEND_ROOT: root, CASK_STATE_DIR: root, CASK_KEEP_FREE: "0" };
    const restart = async () => {
      await node.stop();
      node = await startPolicyNode({ ...disk, CASK_ACCESS_KEYS });
    };
    await restart();
    const login = await logInAndOut(node.url);
    await restart();
    expect(await isLoggedIn(node.url, login)).toBe(false);
  });

  test("by all nodes", async () => {
    const nodes = await startNodes(3, { CASK_ACCESS_KEYS });
    try {
      await untilFormed(nodes);
      const login = await logInAndOut(nodes[0]?.url as string);
      for (const { url } of nodes) expect(await isLoggedIn(url, login)).toBe(false);
    } finally {
      await Promise.all(nodes.map((each) => each.stop()));
    }
  });
});
