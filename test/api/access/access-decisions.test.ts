import type { IncomingMessage } from "node:http";
import { Access } from "../../../src/api/access/access.ts";
import { verdictOf } from "../../../src/api/access/caller.ts";
import { routeAt } from "../../../src/api/schemas/routes.ts";
import { authorizeNode, publicObject } from "../../../src/api/serving/authorize.ts";
import { readAccessKeys } from "../../../src/core/access-key.ts";
import { CaskError } from "../../../src/core/errors.ts";
import { SYSTEM_BUCKET } from "../../../src/model/metadata/object-version.ts";
import { outcomeOf, spyLog, stub } from "../../support/fakes/stub.ts";

const KEYS = "boss:secret-of-boss:admin,app:secret-of-app:write:docs,fork:secret-of-fork:write:forks";
const bearer = (secret: string) => ({ authorization: `Bearer ${secret}` });
const basic = (text: string) => ({ authorization: `Basic ${btoa(text)}` });

function accessWith(keys: string, stored = {}, more = {}) {
  return new Access({
    keys: readAccessKeys(keys),
    stored: {
      hasAny: false,
      isCertain: true,
      named: () => null,
      withSecret: () => null,
      hadSecret: () => false,
      removedMs: () => 0,
      assertReadable: () => undefined,
      signingKeysOf: ({ secret }) => [secret],
      idOf: () => undefined,
      policyTexts: new Map(),
      usable: [],
      ...stored,
    },
    deleted: { ownerOf: () => undefined },
    buckets: { exists: () => true, statements: () => [], areKnown: () => true, refresh: () => undefined },
    policies: { statementsOf: () => [] },
    proxies: stub({}),
    hasTlsProxy: false,
    cacheSpaces: ["forks"],
    browsers: { check: () => undefined, mayBeRebound: () => false },
    secrets: { acceptsOperator: (secret) => secret === "of the cluster" },
    sessions: { accepts: () => false },
    isAudited: false,
    closedBecause: () => null,
    ...more,
  });
}

function answer(access: Access, request: string, headers: object) {
  const [method, url = ""] = request.split(" ");
  return outcomeOf(() => access.checkRoute(stub({ method, url, headers }), routeAt(url))) ?? "allowed";
}

test.each([
  ["HEAD /files/docs/a", basic("app:secret-of-app"), "allowed"],
  ["GET /files/docs/a", basic("boss:secret-of-app"), "UNAUTHORIZED"],
  ["GET /files/docs/a", { authorization: `Digest ${btoa("app:secret-of-app")}` }, "UNAUTHORIZED"],
  ["GET /files/other/a", basic("app:secret-of-app"), "FORBIDDEN"],
  ["GET /files/other/a", { ...basic("app:secret-of-app"), accept: "text/html" }, "UNAUTHORIZED"],
  ["GET /files/other/a", { ...bearer("secret-of-app"), accept: "text/html" }, "FORBIDDEN"],
  ["PUT /files/docs/", bearer("secret-of-app"), "allowed"],
  ["PUT /files/forks/", bearer("secret-of-fork"), "FORBIDDEN"],
  ["PUT /cache/a", bearer("secret-of-fork"), "allowed"],
  ["GET /unknown", bearer("secret-of-reader"), "allowed"],
  ["PUT /unknown", bearer("secret-of-reader"), "FORBIDDEN"],
])("%s with %j: %s", (request, headers, expected) => {
  expect(answer(accessWith(`${KEYS},reader:secret-of-reader:read`), request, headers)).toBe(expected);
});

test.each([
  ["s3:PutBucketCORS", "docs", "change settings in docs,"],
  ["cask:Administer", "docs", "administer in docs,"],
  ["cask:Inspect", null, "read,"],
] as const)("a refusal to %s names the missing permission", (action, bucket, text) => {
  expect(() => accessWith(KEYS).check({ headers: {} }, { action, bucket })).toThrow(`the right to ${text}`);
});

test("a node that may have missed a stored key does not call it wrong", () => {
  const certain = accessWith(KEYS);
  const uncertain = accessWith(KEYS, { isCertain: false });
  const stored = bearer("a".repeat(40));
  expect(answer(certain, "GET /status/", stored)).toBe("UNAUTHORIZED");
  expect(answer(uncertain, "GET /status/", stored)).toBe("DONT_KNOW");
  expect(answer(uncertain, "GET /status/", bearer("of-another-form"))).toBe("UNAUTHORIZED");
  const taken = accessWith(KEYS, { isCertain: false, hadSecret: () => true });
  expect(answer(taken, "GET /status/", bearer("of-another-form"))).toBe("DONT_KNOW");
  expect(answer(uncertain, "GET /healthz", stored)).toBe("allowed");
  expect(answer(uncertain, "POST /drain/", stored)).toBe("DONT_KNOW");
  expect(answer(uncertain, "POST /drain/", { ...stored, "x-cask-cluster-secret": "x" })).toBe("allowed");
  const names = ["app", "anonymous", "other"];
  expect(names.map((name) => outcomeOf(() => uncertain.keyOf(name)?.name))).toEqual(["app", undefined, "DONT_KNOW"]);
  expect(certain.keyOf("other")).toBeNull();
});

test("a node without keys serves no clients if the cluster has stored keys", () => {
  expect(answer(accessWith("", { hasAny: true }), "GET /files/", {})).toBe("CLOSED");
  expect(answer(accessWith(""), "GET /files/", {})).toBe("allowed");
});

test.each([
  ["of the cluster", true],
  ["secret-of-boss", true],
  ["secret-of-app", false],
  [1, false],
])("the secret %j in a form is that of an operator: %s", (secret, is) => {
  const access = accessWith(KEYS);
  expect([access.isOperator({ headers: {} }, secret), access.beginsSession(secret)]).toEqual([is, is]);
});

test("an object is public only if the node is certain of it", async () => {
  const read = (find: () => Promise<object>, isReady: boolean, bucket = "docs") => {
    const objects = { find, metadataStatus: { provides: () => isReady } };
    return publicObject(
      stub({
        objects,
        access: {
          admit: () => undefined,
          may: () => false,
          decide: () => ({ statement: {} }),
          prepare: () => undefined,
          knowsBucket: () => isReady,
        },
      }),
      stub({ bucket, scope: "a" }),
      new CaskError("FORBIDDEN", ""),
    ).then(
      () => "public",
      ({ code }) => code,
    );
  };
  expect(await read(async () => ({ details: {} }), true)).toBe("public");
  expect(await read(async () => ({ details: {} }), true, SYSTEM_BUCKET)).toBe("FORBIDDEN");
  expect(await read(async () => ({ details: {} }), false)).toBe("DONT_KNOW");
  expect(await read(async () => ({ details: { acl: "public-read" } }), false)).toBe("public");
  expect(await read(() => Promise.reject(new CaskError("DONT_KNOW", "")), true)).toBe("DONT_KNOW");
  expect(await read(() => Promise.reject(new CaskError("NOT_FOUND", "")), true)).toBe("FORBIDDEN");
});

test("a node sends its secret as a header or as a field, and a refusal is logged", () => {
  const context = { access: accessWith(KEYS), log: spyLog(), secrets: { accepts: (given: unknown) => given === "s" } };
  const ask = (headers: object, fields = {}) =>
    outcomeOf(() =>
      authorizeNode(stub(context), stub({ url: "/join/?a", headers, socket: { remoteAddress: "::1" } }), fields),
    );
  expect(ask({ "x-cask-cluster-secret": "s" })).toBeUndefined();
  expect(ask({}, { secret: "s" })).toBeUndefined();
  expect(ask({})).toBe("FORBIDDEN");
  expect(context.log.warn.mock.calls).toEqual([[{ path: "/join/", from: "::1" }, expect.stringContaining("refused")]]);
});

test("all objects are public only without access keys, or with an anonymous key for all buckets", () => {
  const access = accessWith("");
  const isPublic = (keys: string) => {
    access.renew(readAccessKeys(keys));
    return access.isPublic;
  };
  expect([KEYS, `${KEYS},anonymous::read`, `${KEYS},anonymous::read:docs`, ""].map(isPublic)).toEqual([
    false,
    true,
    false,
    true,
  ]);
});

test("a password may contain colons", () => {
  const access = accessWith(KEYS, { withSecret: (secret: string) => ({ name: "a", secret }) });
  expect(access.keyFor({ headers: basic("a:b:c") })).toEqual({ name: "a", secret: "b:c" });
});

describe.each([false, true])("a node without access keys, whose audit log is on: %s,", (isAudited) => {
  test("allows an upload, and names its action only for that log", () => {
    const req = stub<IncomingMessage>({ method: "POST", url: "/", headers: {} });
    accessWith("", {}, { isAudited }).checkRoute(req, routeAt("/"));
    expect(verdictOf(req)?.action).toBe(isAudited ? "cask:WriteBlob" : undefined);
  });

  test.each(["POST /", "GET /files/docs/a", "GET /no-such-route"])("refuses %s if the cluster has keys", (request) => {
    expect(answer(accessWith("", { hasAny: true }, { isAudited }), request, {})).toBe("CLOSED");
    expect(answer(accessWith("", {}, { isAudited, closedBecause: () => "a peer has" }), request, {})).toBe("CLOSED");
  });
});
