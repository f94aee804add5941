import { problemOfRules } from "../../../../src/api/serving/rules/cors-rules.ts";
import type { CorsRule } from "../../../../src/model/buckets/setting-values.ts";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";

let node: StartedNode;
beforeAll(async () => {
  node = await startNode({ CASK_ALLOWED_HOSTS: "app.example", CASK_ACCESS_KEYS: "app:secret-of-app:write" });
});
afterAll(() => node.stop());

const ORIGIN = "https://app.example";
const asked = { origin: ORIGIN, "access-control-request-method": "PUT", "access-control-request-headers": "a, b" };

test("a page of an allowed host may use the routes for clients", async () => {
  const permission = await fetch(`${node.url}/files/docs/a`, { method: "OPTIONS", headers: asked });
  expect(permission.status).toBe(204);
  expect(permission.headers.get("access-control-allow-headers")).toBe("a, b");
  expect(permission.headers.get("access-control-allow-methods")).toContain("PUT");
  const headers = { origin: ORIGIN, authorization: "Bearer secret-of-app" };
  const stored = await fetch(`${node.url}/files/docs/a`, { method: "PUT", body: "a", headers });
  const read = await fetch(`${node.url}/files/docs/a`, { headers });
  const refused = await fetch(`${node.url}/files/docs/a`, { headers: { origin: ORIGIN } });
  expect(stored.status).toBe(201);
  expect(read.status).toBe(200);
  expect(refused.status).toBe(401);
  for (const response of [permission, stored, read, refused]) {
    expect(response.headers.get("access-control-allow-origin")).toBe(ORIGIN);
  }
});

test("caches keep a blob for pages of other hosts apart", async () => {
  const headers = { authorization: "Bearer secret-of-app" };
  const { key } = (await (await fetch(node.url, { method: "POST", body: Buffer.from("a"), headers })).json()) as {
    key: string;
  };
  expect((await fetch(`${node.url}/file/${key}`, { headers })).headers.get("vary")).toBe("origin");
});

test("other pages, and routes for operators, get no permission", async () => {
  const ofOther = await fetch(`${node.url}/files/docs/a`, {
    method: "OPTIONS",
    headers: { ...asked, origin: "https://evil.example" },
  });
  const forOperators = await fetch(`${node.url}/drain/`, { method: "OPTIONS", headers: asked });
  for (const { headers } of [ofOther, forOperators]) expect(headers.get("access-control-allow-origin")).toBeNull();
});

describe("the rules of a bucket", () => {
  const rule = (more = {}) => ({ origins: ["*"], methods: ["GET"], headers: [], exposed: [], ...more }) as CorsRule;
  const ofLength = (chars: number) => [rule({ origins: ["x".repeat(chars + 1 - JSON.stringify([rule()]).length)] })];

  test.each([
    ["a rule needs a site and a method", [rule({ origins: [] })]],
    ["a rule needs a site and a method", [rule({ methods: [] })]],
    ["the method PATCH is not supported", [rule({ methods: ["PATCH"] })]],
    ["*a* has more than one *", [rule({ headers: ["*a*"] })]],
    ["a b is not the name of a header", [rule({ exposed: ["a b"] })]],
    ["there are more than 100 rules", Array(101).fill(rule())],
    ["the rules have more than 65536 characters", ofLength(65_537)],
  ])("are refused: %s", (problem, rules) => {
    expect(problemOfRules(rules)).toBe(problem);
  });

  test("may reach their limits", () => {
    expect([Array(100).fill(rule()), ofLength(65_536)].map(problemOfRules)).toEqual([null, null]);
  });
});
