import { Ajv2020 } from "ajv/dist/2020.js";
import { parse } from "valibot";
import { canonicalizeBlobPath } from "../../../../src/api/main/blobs/go-paths.ts";
import { openApi, SCHEMAS } from "../../../../src/api/main/operators/openapi.ts";
import { RESPONSES } from "../../../../src/api/main/operators/response-schemas.ts";
import { ROUTES, routeAt } from "../../../../src/api/schemas/routes.ts";
import type { FileEntry, StoredBlob, StoredFile } from "../../../../src/client/cask.ts";
import { keyOfBytes } from "../../../../src/core/key.ts";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";

const SECRET = "the secret of this test";
let node: StartedNode;
beforeAll(async () => {
  node = await startNode({ CASK_CLUSTER_SECRET: SECRET });
});
afterAll(() => node.stop());

const METHODS = ["get", "head", "put", "post", "delete"];
const { paths } = openApi("0") as { paths: Record<string, Record<string, object>> };

/** Between nodes, or for browsers. */
const NOT_DESCRIBED = [
  "local",
  "has",
  "batch",
  "repair",
  "directory",
  "heartbeat",
  "upload",
  "page",
  "openapi",
  "events",
  "assets",
  "overview",
];

test("every route for clients and operators is described, with all its methods", () => {
  const described = new Map<string, Set<string>>();
  for (const [path, item] of Object.entries(paths)) {
    const request = { url: path.replace("{key}", `sha1:${"0".repeat(40)}`).replace(/[{}]/g, "") };
    canonicalizeBlobPath(request);
    const route = routeAt(request.url);
    const methods = described.get(route?.name ?? path) ?? new Set();
    for (const method of METHODS) if (item[method] && method !== "head") methods.add(method.toUpperCase());
    described.set(route?.name ?? path, methods);
  }
  const expected = ROUTES.filter(({ name }) => !NOT_DESCRIBED.includes(name)).map(({ name, methods }) => {
    if (name === "root" || name === "join") return [name, ["POST"]]; // GET returns a page
    if (name === "cache") return [name, ["GET", "PUT", "DELETE"]]; // POST reports statistics of Turborepo
    return [name, Object.keys(methods)];
  });
  const found = [...described].map(([name, methods]) => [name, [...methods]]);
  expect(sorted(found)).toEqual(sorted(expected));
});

function sorted(rows: readonly unknown[][]) {
  return Object.fromEntries(rows.map(([name, methods]) => [name, [...(methods as string[])].sort()]));
}

interface Operation {
  readonly operationId: string;
  readonly responses: Record<
    string,
    { content?: Record<string, { schema: { $ref?: string; anyOf?: { $ref: string }[] } }> }
  >;
}

test("responses have the described status and form", async () => {
  const ajv = new Ajv2020({ formats: { "date-time": true } });
  const check = async (path: string, method: string, url: string, init: RequestInit = {}, variant = "StoredFile") => {
    const response = await fetch(node.url + url, { method: method.toUpperCase(), ...init });
    const { responses } = (paths[path] as Record<string, object>)[method] as Operation;
    const described = responses[response.ok ? response.status : `${Math.floor(response.status / 100)}XX`];
    expect(described).toBeDefined();
    const type = response.headers.get("content-type")?.split(";")[0];
    if (described?.content) expect(Object.keys(described.content)).toContain(type);
    const json = described?.content?.["application/json"]?.schema;
    const schema = json?.anyOf ? `#/components/schemas/${variant}` : json?.$ref;
    if (json?.anyOf) expect(json.anyOf).toContainEqual({ $ref: schema });
    const body = await response.text();
    if (schema === undefined) return;
    const name = schema.split("/").at(-1) as keyof typeof SCHEMAS;
    const isValid = ajv.validate(SCHEMAS[name] as object, JSON.parse(body));
    expect({ url, body, errors: isValid ? null : ajv.errors }).toEqual({ url, body, errors: null });
  };
  const file = "/files/{bucket}/{name}";
  await check("/", "post", "/", { body: Buffer.from("x") });
  await check("/file/{key}", "put", `/file/sha1:${"0".repeat(40)}`, { body: Buffer.from("x") });
  await check("/file/{key}", "get", `/file/sha1:${"0".repeat(40)}`);
  await check(file, "put", "/files/docs/a", { body: "1", headers: { "x-cask-expires": "1000" } });
  await check(file, "put", "/files/docs/a", { body: "2" });
  await check(file, "put", "/files/docs/b", { body: "2", headers: { "x-cask-expires": "1000" } });
  await check("/files/{bucket}/", "get", "/files/docs/?delimiter=/&limit=1", {}, "Files");
  await check("/files/{bucket}/", "get", "/files/docs/?versions", {}, "Versions");
  await check("/files/", "get", "/files/");
  await check("/share/{key}", "get", `/share/${keyOfBytes(Buffer.from("x"))}`);
  await check("/usage", "get", "/usage");
  await check(file, "delete", "/files/docs/a");
  await check(file, "post", "/files/docs/a?undelete", { method: "POST" });
  await check(file, "get", "/files/docs/none");
  await check("/status", "get", "/status");
  await check("/status", "get", "/status?notices");
  await check("/files-found", "get", "/files-found", { headers: { "x-cask-cluster-secret": SECRET } });
});

test("each operation has its own id", () => {
  const operations = Object.values(paths).flatMap((item) => METHODS.flatMap((method) => item[method] ?? []));
  const ids = operations.map((operation) => (operation as Operation).operationId);
  expect(ids).toEqual([...new Set(ids)]);
});

test("the client library has the described types", async () => {
  const put = await fetch(`${node.url}/files/typed/a`, { method: "PUT", body: "a" });
  const file: StoredFile = parse(RESPONSES.StoredFile, await put.json());
  const list = await fetch(`${node.url}/files/typed/`);
  const entries: readonly FileEntry[] = parse(RESPONSES.Files, await list.json()).files;
  expect(entries).toEqual([{ name: "a", size: 1, sha1: file.sha1, modified: expect.any(String) }]);
  const post = await fetch(node.url, { method: "POST", body: Buffer.from("a") });
  const blob: StoredBlob = parse(RESPONSES.StoredBlob, await post.json());
  expect(blob.key).toBe(`sha1:${file.sha1}`);
});

test("GET /openapi.json returns the description", async () => {
  const response = await fetch(`${node.url}/openapi.json`);
  expect(await response.json()).toMatchObject({ openapi: "3.1.0", paths: { "/files/": expect.anything() } });
});

// People generate clients from it. After a change, check the result of `jest -u`.
test("the published description changes only on purpose", () => {
  const requests = Object.entries(paths).flatMap(([path, item]) =>
    Object.entries(item).map(([method, value]) => [`${method} ${path}`, value]),
  );
  const lines = [...requests, ...Object.entries(SCHEMAS)].map(([name, value]) => `${name} ${JSON.stringify(value)}`);
  expect(lines.join("\n")).toMatchSnapshot();
});
