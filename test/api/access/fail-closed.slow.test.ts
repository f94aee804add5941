import { once } from "node:events";
import { request } from "node:http";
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

const PUBLIC = allow("GetObject", "docs/*");
const NO_PAY = deny("GetObject", "docs/pay/*");
const ALL = allow("*", "docs docs/*");

let node: PolicyNode;
beforeEach(async () => {
  node = await startPolicyNode();
});
afterEach(() => node.stop());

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

describe("the history of a deleted bucket", () => {
  let reader: Who;
  let paths: string[];
  const past = async (who: Who) => ({
    logo: await status(who, `GET ${paths[0]}`),
    "pay/1": await status(who, `GET ${paths[1]}`),
  });
  beforeEach(async () => {
    reader = await node.keyWith("reader", ALL);
    await fill(NO_PAY);
    const { files } = JSON.parse((await node.http(BOSS, "GET /files/docs/?versions")).body);
    paths = files.map(({ name, version_id }: Record<string, string>) => `/files/docs/${name}?version_id=${version_id}`);
    for (const path of ["/logo", "/pay/1", ""]) await must(`DELETE /docs${path}`);
  });

  test("stays open to its readers except for its Deny, however often the name is used again", async () => {
    for (let i = 0; i < 6; i++) {
      expect(await past(reader)).toEqual({ logo: 200, "pay/1": 403 });
      for (const method of ["PUT", "DELETE"]) await must(`${method} /docs`);
    }
    expect(await status(reader, "POST /files/docs/pay/1?undelete")).toBe(403);
  });

  test("is closed to the next owner of the name, who has a history of its own", async () => {
    const next = await node.keyWith("next", ALL);
    for (const line of ["PUT /docs", "PUT /docs/own", "DELETE /docs/own"]) await node.s3(next, line);
    expect(await past(next)).toEqual({ logo: 403, "pay/1": 403 });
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
    expect(await reads(null, "logo")).toEqual({ logo: 403 });
    expect(await status(BOSS, "POST /files/docs/pay/1?undelete")).toBe(201);
    expect(await reads(reader, "logo", "pay/1")).toEqual({ logo: 200, "pay/1": 403 });
    await must("DELETE /docs?policy");
    expect(await status(BOSS, `POST ${paths[0]?.replace("version_id", "restore")}`)).toBe(200);
    expect(await reads(reader, "pay/1")).toEqual({ "pay/1": 200 });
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

test("a write to /files/ neither creates a bucket nor schedules a deletion against a Deny", async () => {
  const app = await node.keyWith("app", allow("*", "*"), deny("CreateBucket DeleteObject", "*"));
  for (const line of ["PUT /files/mine/a", "POST /files/mine/a?uploads", "PUT /files/mine/"])
    expect(await status(app, line)).toBe(403);
  expect(await status(app, "PUT /files/docs/a", { "x-cask-expires": "9" })).toBe(403);
  expect(await status(app, "PUT /files/docs/a")).toBe(201);
});
