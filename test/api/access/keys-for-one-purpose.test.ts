import { SignJWT } from "jose";
import { needOf, ROUTES } from "../../../src/api/schemas/routes.ts";
import { digestKeys, readAccessKeys } from "../../../src/core/access-key.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { contextOf } from "../../../src/model/iam/key-validation.ts";
import { ACTIONS } from "../../../src/model/iam/policy/actions.ts";
import { startNode } from "../../../src/server/node/start-node.ts";
import { printedBy } from "../../support/processes/printed.ts";
import { FORM, nodeWithKeys } from "../../support/s3/node-with-keys.ts";
import { sendRaw } from "../../support/s3/signed-request.ts";

const TEXT = "an attachment";
const BLOB = keyOfBytes(Buffer.from(TEXT));
const PAGE = { accept: "text/html" };

const { boss, clientOf, started } = nodeWithKeys({ CASK_PUBLIC_METRICS: "none" }, [
  "configured-app:secret-of-configured-app:write:@blobs",
  "configured-viewer:secret-of-configured-viewer:read:@blobs",
  "configured-scraper:secret-of-configured-scraper:read:@metrics",
]);
const addKey = (name: string, fields: object) =>
  boss.http("POST /keys/", JSON.stringify({ name, key_secret: `secret-of-${name}`, ...fields }));
const cask = (line: string) => printedBy(started().url, line, { CASK_TOKEN: "secret-of-boss" });

beforeAll(async () => {
  await boss.http("POST /", TEXT);
  await boss.http("PUT /files/payroll/march", "a salary");
  await addKey("stored-app", { only: "blobs", right: "write" });
  await addKey("stored-viewer", { only: "blobs", right: "read" });
  await addKey("stored-scraper", { only: "metrics", right: "read" });
});
afterEach(() => jest.restoreAllMocks());

/** Tries each method of each route that needs credentials, and returns the requests that were not refused. */
async function admittedRequests(name: string): Promise<string[]> {
  const admitted: string[] = [];
  for (const route of ROUTES) {
    for (const method of Object.keys(route.methods)) {
      if (needOf(route, { method }) === "nothing" && route.name !== "metrics") continue;
      const [template = ""] = route.at;
      const path = template.replace("<key>", BLOB).replace("<bucket>", "payroll").replaceAll(/<\w+>/g, "march");
      const { status } = await clientOf(name).http(`${method} ${path}`, method === "PUT" ? TEXT : "");
      if (status !== 403) admitted.push(`${method} ${template}`);
    }
  }
  return admitted.sort();
}

async function allowedActions(name: string): Promise<string[]> {
  const allowed: string[] = [];
  for (const action of ACTIONS) {
    const place = action.startsWith("cask:") || action === "s3:ListAllMyBuckets" ? "" : "payroll/march";
    const { body } = await boss.http(`GET /keys/can/?${new URLSearchParams({ name, action, place })}`);
    if (JSON.parse(body).allowed) allowed.push(action);
  }
  return allowed;
}

const FETCHING = ["GET /file/<key>/", "GET /share/<key>/", "GET /upload/"];
const STORING = ["POST /", "POST /upload/", "PUT /file/<key>/"];

describe.each(["configured", "stored"])("a %s key", (kind) => {
  test.each([
    { role: "app", requests: [...FETCHING, ...STORING], actions: ["cask:ReadBlob", "cask:WriteBlob"] },
    { role: "viewer", requests: FETCHING, actions: ["cask:ReadBlob"] },
    { role: "scraper", requests: ["GET /metrics"], actions: ["cask:ReadMetrics"] },
  ])("of the $role has only its own routes and actions", async ({ role, requests, actions }) => {
    expect(await admittedRequests(`${kind}-${role}`)).toEqual(requests);
    expect(await allowedActions(`${kind}-${role}`)).toEqual(actions);
  });

  test("for blobs stores and fetches them", async () => {
    const { body } = await clientOf(`${kind}-app`).http("POST /", kind);
    expect((await clientOf(`${kind}-viewer`).http(`GET /file/${JSON.parse(body).key}/`)).body).toBe(kind);
  });

  test("for blobs reaches no object through S3, or through a path without a bucket", async () => {
    const { s3, http } = clientOf(`${kind}-app`);
    for (const line of ["GET /", "GET /payroll", "GET /payroll/march", "PUT /payroll/april", "PUT /new-bucket"]) {
      expect({ line, code: (await s3(line)).code }).toEqual({ line, code: "AccessDenied" });
    }
    expect((await http("POST /files//", "bucket=new-bucket", FORM)).status).toBe(403);
    expect(JSON.parse((await http("GET /files//")).body)).toEqual({ buckets: [] });
  });

  test("for metrics works as a token of mc admin prometheus generate", async () => {
    const statusWithTokenOf = async (name: string) => {
      const jwt = new SignJWT({ sub: name, iss: "prometheus" }).setProtectedHeader({ alg: "HS512" });
      const authorization = `Bearer ${await jwt.sign(Buffer.from(`secret-of-${name}`))}`;
      return (await clientOf(null).s3("GET /minio/v2/metrics/cluster", "", { authorization })).status;
    };
    expect(await statusWithTokenOf(`${kind}-scraper`)).toBe(200);
    expect(await statusWithTokenOf(`${kind}-app`)).toBe(403);
  });
});

test("a refusal says what the key is for", async () => {
  expect((await clientOf("stored-viewer").http("POST /", TEXT)).body).toContain("stored-viewer may only read blobs");
});

test("a service account is as limited as its parent", async () => {
  await addKey("child", { parent: "stored-viewer" });
  expect(await allowedActions("child")).toEqual(["cask:ReadBlob"]);
});

test.each([
  [{ only: "blobs", right: "admin" }, "expected read or write"],
  [{ only: "blobs", right: "add" }, "expected read or write"],
  [{ only: "metrics", right: "write" }, "expected read in"],
  [{ only: "blobs", right: "write", buckets: "payroll" }, "has no buckets"],
  [{ only: "blobs", right: "write", policies: "readwrite" }, "is for blobs only"],
  [{ only: "objects", right: "write" }, "only: expected one of"],
])("refuses a key with %j", async (fields, message) => {
  expect(await addKey("refused", fields)).toMatchObject({ status: 400, body: expect.stringContaining(message) });
});

test("no policy can be attached later", async () => {
  await expect(cask("key attach stored-app readwrite")).rejects.toThrow("is for blobs only");
});

test("the CLI adds and lists such keys, with an example that fits", async () => {
  expect((await cask("key add poster --blobs")).join()).toContain("-F file=@photo.png");
  expect((await cask("key add fetcher --blobs --right read")).join()).toContain("/file/sha1:HASH/");
  expect((await cask("key add prometheus --metrics")).join()).toContain("/metrics");
  const list = (await cask("key list")).join("\n");
  expect(list).toMatch(/^poster +write +blobs only/m);
  expect(list).toMatch(/^fetcher +read +blobs only/m);
  expect(list).toMatch(/^prometheus +read +metrics only/m);
});

describe("the console", () => {
  const submit = (fields: Record<string, string>) =>
    boss.http("POST /keys/", `${new URLSearchParams({ right: "write", buckets: "", ...fields })}`, {
      ...FORM,
      ...PAGE,
    });

  test("reviews and creates such keys", async () => {
    expect((await submit({ name: "clicked", only: "blobs", step: "review" })).body).toContain(
      "stores and fetches blobs",
    );
    await submit({ name: "clicked", only: "blobs" });
    await submit({ name: "watching", only: "metrics" });
    expect(await allowedActions("clicked")).toEqual(["cask:ReadBlob", "cask:WriteBlob"]);
    expect(await allowedActions("watching")).toEqual(["cask:ReadMetrics"]);
  });

  test("leads such a key to the page that it may open", async () => {
    const login = "name=stored-app&secret=secret-of-stored-app";
    expect((await clientOf(null).http("POST /login/", login, FORM)).headers["location"]).toBe("/upload/");
    expect((await clientOf("stored-scraper").http("GET /", "", PAGE)).headers["location"]).toBe("/metrics");
  });
});

test("a secret is bound to the purpose, and a reader that ignores the purpose sees no bucket", async () => {
  const { keys } = JSON.parse((await boss.http("GET /keys/")).body);
  const { only, ...withoutPurpose } = keys.find(({ name }: { name: string }) => name === "stored-viewer");
  expect(withoutPurpose.buckets).toEqual([]);
  const variants = [withoutPurpose, { ...withoutPurpose, only }, { ...withoutPurpose, only: "metrics" }];
  expect(new Set(variants.map((key) => contextOf(key))).size).toBe(3);
});

describe("CASK_ACCESS_KEYS", () => {
  test.each([
    ["app:long-secret:admin:@blobs", "expected read or write"],
    ["app:long-secret:write:@metrics", "expected read in"],
    ["app:long-secret:write:@blob", "@blobs or @metrics"],
    ["anonymous::read:@metrics", "CASK_PUBLIC_METRICS"],
  ])("refuses %s", (entry, message) => {
    expect(() => readAccessKeys(entry)).toThrow(message);
  });

  test("differs between nodes if a purpose does", () => {
    const digestOf = (purpose: string) => digestKeys(readAccessKeys(`app:long-secret:read:@${purpose}`), "secret");
    expect(digestOf("blobs")).not.toBe(digestOf("metrics"));
  });

  test("can open the blobs to anonymous clients, and nothing else", async () => {
    const node = await startNode({ CASK_ACCESS_KEYS: "boss:secret-of-boss:admin,anonymous::read:@blobs" });
    try {
      const headers = { authorization: "Bearer secret-of-boss" };
      await sendRaw(node.url, { method: "POST", path: "/", body: TEXT, headers });
      await sendRaw(node.url, { method: "PUT", path: "/files/payroll/march", body: TEXT, headers });
      const statusOf = async (method: string, path: string) => (await sendRaw(node.url, { method, path })).status;
      expect(await statusOf("GET", `/file/${BLOB}/`)).toBe(200);
      expect(await statusOf("POST", "/")).toBe(401);
      expect(await statusOf("GET", "/files/payroll/march")).toBe(401);
    } finally {
      await node.stop();
    }
  });
});
