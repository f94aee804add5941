import type { IncomingMessage } from "node:http";
import { blobRoutes } from "../../../src/api/main/blobs/blobs.ts";
import { replicaRoutes } from "../../../src/api/main/nodes/routes.ts";
import { memberRoutes } from "../../../src/api/main/objects/member-routes.ts";
import { ROUTES, routeAt } from "../../../src/api/schemas/routes.ts";
import { handlerFor } from "../../../src/api/serving/handlers.ts";
import { stub } from "../../support/fakes/stub.ts";

const tables = [blobRoutes(stub({})), replicaRoutes(stub({})), memberRoutes(stub({}))];
const handlers = Object.assign({}, ...tables);
const names = tables.flatMap(Object.keys);
const declared = ROUTES.flatMap(({ at, methods }) =>
  at.flatMap((path) => Object.entries(methods).map(([method, need]) => ({ name: `${method} ${path}`, need }))),
);

test("each handler has a row in the table of routes, and no row has two", () => {
  expect(declared.map(({ name }) => name)).toEqual(expect.arrayContaining(names));
  expect(new Set(names).size).toBe(names.length);
});

test.each(names)("%s is found with and without its last slash, and with a query", (name) => {
  const [method, pattern] = name.split(" ") as [string, string];
  const path = pattern.replace("<key>", "sha1%3Aabc");
  for (const url of [path, path.replace(/(?<=.)\/$/, ""), `${path}?a=/b`]) {
    const route = routeAt(url.split("?")[0] as string);
    expect(route && handlerFor(handlers, route, stub<IncomingMessage>({ method, url }))).toBe(handlers[name]);
  }
});

test.each(declared.filter(({ need }) => need === "node"))(
  "$name refuses a caller without the secret",
  async ({ name }) => {
    const context = stub<never>({ secrets: { accepts: () => false } });
    const handler = { ...replicaRoutes(context), ...memberRoutes(context) }[name];
    await expect(handler?.(stub({ headers: {} }), stub({}))).rejects.toMatchObject({ code: "FORBIDDEN" });
  },
);

test("a base URL that ends with a slash still takes uploads", () => {
  const route = routeAt("//");
  expect(route && handlerFor(handlers, route, stub({ method: "POST", url: "//" }))).toBe(handlers["POST /"]);
});
