import { EventEmitter } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import { type ListPage, pageByName, sortedPage } from "../../../src/api/console/objects/long-lists.ts";
import { LineAndBytes } from "../../../src/api/http/transfer/line-and-bytes.ts";
import { getBlob } from "../../../src/api/main/blobs/blobs.ts";
import { getLocal } from "../../../src/api/main/nodes/get-replica.ts";
import { blobsOf } from "../../../src/api/main/objects/action-result.ts";
import { cacheError } from "../../../src/api/main/objects/cache.ts";
import { cockatielHandler } from "../../../src/api/main/objects/cockatiel.ts";
import { answerShare, findShared } from "../../../src/api/main/objects/share.ts";
import { examplesFor } from "../../../src/api/main/operators/key-examples.ts";
import { answerOrphans } from "../../../src/api/main/operators/orphans.ts";
import { secretFor, verifySignature } from "../../../src/api/s3/auth/signature.ts";
import { decodeChunked } from "../../../src/api/s3/content/aws-chunked.ts";
import { parseRequest } from "../../../src/api/s3/request.ts";
import type { ObjectApiContext } from "../../../src/api/serving/context.ts";
import { restoreInParts } from "../../../src/api/serving/earlier-files.ts";
import { CaskError } from "../../../src/core/errors.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { listOf } from "../../conformance/steps.ts";
import { NO_RULES } from "../../support/fakes/bare-dht.ts";
import { ManualClock, settle } from "../../support/fakes/manual-clock.ts";
import { outcomeOf, spyLog, streamOf, stub } from "../../support/fakes/stub.ts";
import { signedHeaders } from "../../support/s3/signed-request.ts";

const KEY = keyOfBytes(Buffer.from("a"));
const request = (method: string, headers = {}, url = "/a") =>
  stub<IncomingMessage>({ method, headers, url, complete: true });

function response() {
  const sent = { status: 0, headers: {} as Record<string, unknown>, body: "" };
  const write = (chunk = "") => {
    sent.body += chunk;
    return true;
  };
  const res: ServerResponse = stub(
    Object.assign(new EventEmitter(), {
      req: {},
      write,
      end: write,
      setTimeout: jest.fn(),
      destroy: jest.fn(),
      removeHeader: jest.fn(),
      hasHeader: (name: string) => name in sent.headers,
      setHeader: (name: string, value: unknown) => Object.assign(sent.headers, { [name]: value }),
      writeHead(status: number, headers: object) {
        Object.assign(sent, { status, headers: { ...sent.headers, ...headers } });
        return res;
      },
    }),
  );
  return { res, sent };
}

describe.each([
  ["HEAD", {}, 200],
  ["GET", {}, 200],
  ["GET", { range: "bytes=0-0" }, 206],
])("%s %j of a large blob", (method, headers, status) => {
  function ask(isOfFile: boolean, assertAllowed = async () => undefined) {
    const close = jest.fn();
    const sizeBytes = 2 ** 30;
    const { res, sent } = response();
    const open = jest.fn(async () => ({
      kind: "stream",
      sizeBytes,
      chunks: streamOf(),
      close,
      isOfFile: async () => isOfFile,
    }));
    const get = { getCached: () => null, open, openRange: open, size: async () => sizeBytes };
    return {
      open,
      close,
      sent,
      done: getBlob(
        stub({
          get,
          rules: { ...NO_RULES, assertNotBanned: assertAllowed },
        }),
        request(method, headers),
        res,
        KEY,
      ),
    };
  }

  test("closes what it opens", async () => {
    const { done, sent, close, open } = ask(false);
    await done;
    expect(sent.status).toEqual(status);
    expect(close.mock.calls.length).toBe(1);
    expect(open.mock.calls.flat().at(-1)).toBeInstanceOf(AbortSignal);
  });

  test("refuses and closes a part of a named file", async () => {
    const { done, close } = ask(true);
    await expect(done).rejects.toMatchObject({ code: "NOT_FOUND" });
    expect(close).toHaveBeenCalledTimes(1);
  });

  test("does not open it after its deletion", async () => {
    const { done, open } = ask(false, () => Promise.reject(new Error("deleted")));
    await expect(done).rejects.toThrow("deleted");
    expect(open).not.toHaveBeenCalled();
  });
});

test("a replica is closed if its footer can't be read, and an unknown one is not called absent", async () => {
  const body = { close: jest.fn(), isOfFile: () => Promise.reject(new Error("EIO")) };
  const localPeer = {
    tryReadSmall: async () => null,
    get: async () => body,
    marks: { isMarked: () => false },
    has: async () => [{ state: "unknown", reason: "slow" }],
  };
  const ask = (method: string) => getLocal(stub({ localPeer, backend: {} }), request(method), response().res, KEY);
  await expect(ask("GET")).rejects.toThrow("EIO");
  expect(body.close).toHaveBeenCalledTimes(1);
  await expect(ask("HEAD")).rejects.toMatchObject({ code: "DONT_KNOW", message: "slow" });
});

test.each([
  ["DELETE", "/a", 200, { "content-length": 0 }],
  ["DELETE", "/full", 507, {}],
  ["PUT", "/a%20b/c", 201, { "content-length": 0, location: "/a%20b/c", "x-cask-copies": "1/3" }],
  ["POST", "/a", 405, { allow: "GET, HEAD, PUT, DELETE" }],
])("the API of Cockatiel answers and counts %s %s", async (method, path, status, headers) => {
  const { res, sent } = response();
  const uniqueObjects = {
    remove: async (name: string) => name === "full" && Promise.reject(new CaskError("NO_SPACE", "")),
    put: async (name: string) => ({ version: { name }, isNew: true, copies: 2, replicas: 1, wanted: 3 }),
  };
  const check = jest.fn();
  const begin = jest.fn();
  const inc = jest.fn();
  cockatielHandler(
    stub({
      uniqueObjects,
      metrics: { uploads: { inc } },
      access: { check, prepare: () => undefined, keyFor: () => null },
      foreground: { begin },
      clock: new ManualClock(),
      log: spyLog(),
    }),
  )(request(method, {}, path), res);
  await settle();
  expect(sent).toMatchObject({ status, headers });
  expect(check.mock.calls[0][1].action).toEqual(method === "DELETE" ? "s3:DeleteObject" : "s3:PutObject");
  expect(begin.mock.calls.length).toBe(1);
  expect(inc.mock.calls).toEqual(method === "PUT" ? [[{ result: "success" }]] : []);
});

describe("a result of a build", () => {
  const HASH = "a".repeat(32);
  const output = (...size: number[]) => [50, 34 + size.length, 10, 32, ...Buffer.from(HASH), ...size];
  test.each([
    ["without a size", output(), []],
    ["of one byte", output(16, 1), [HASH]],
    ["of 128 bytes", output(16, 128, 1), [HASH]],
    ["after a field of 64 bits", [9, ...Buffer.alloc(8), ...output(16, 1)], [HASH]],
    ["after a field of 32 bits", [13, ...Buffer.alloc(4), ...output(16, 1)], [HASH]],
    ["after a negative exit code", [32, ...Buffer.alloc(9, 255), 1, ...output(16, 1)], [HASH]],
    ["after too long a number", [32, ...Buffer.alloc(10, 255), 1, ...output(16, 1)], []],
    ["after a field without a number", [0, 0, ...output(16, 1)], []],
  ])("with an output %s", async (_what, bytes, needed) => {
    expect(await blobsOf(Buffer.from(bytes), async () => null)).toEqual(new Set(needed));
  });
});

test.each([
  ["GET", "DONT_KNOW", "NOT_FOUND", 0],
  ["PUT", "CORRUPT", "NOT_CACHED", 1],
  ["DELETE", "CORRUPT", "CORRUPT", 0],
  ["PUT", "FORBIDDEN", "FORBIDDEN", 0],
  ["GET", null, "NOT_FOUND", 1],
] as const)("a build whose %s fails with %s gets %s", (method, cause, code, warnings) => {
  const log = spyLog();
  expect(cacheError(request(method), cause ? new CaskError(cause, "") : new Error(), log)).toMatchObject({ code });
  expect(log.warn).toHaveBeenCalledTimes(warnings);
});

test.each([7, 8])("a file of %i bytes is restored in parts of 4, and a failure aborts that", async (sizeBytes) => {
  const multipart = {
    begin: async () => "id",
    copyPart: jest.fn().mockResolvedValue({ details: { etag: "e" } }),
    complete: jest.fn(),
    abort: jest.fn().mockRejectedValue(new Error("ignored")),
  };
  const { signal } = new AbortController();
  const objects = { buckets: { allowedAcl: () => undefined } };
  const run = () =>
    restoreInParts(stub({ objects, multipart, maxUploadBytes: 4 }), stub({ sizeBytes, details: {} }), signal);
  await run();
  expect(multipart.copyPart.mock.calls).toMatchObject([
    [{ range: { start: 0, end: 3 } }, signal],
    [{ range: { start: 4, end: sizeBytes - 1 } }, signal],
  ]);
  expect(multipart.complete.mock.calls).toMatchObject([
    [{ parts: [{ number: 1 }, { number: 2 }], expected: "absent" }],
  ]);
  multipart.copyPart.mockRejectedValue(new Error("broken"));
  await expect(run()).rejects.toThrow("broken");
  expect(multipart.abort).toHaveBeenCalledWith("id");
});

test.each([
  ["1s", 1_000],
  ["2m", 120_000],
  ["2h", 7_200_000],
  ["2d", 172_800_000],
])("a link for %s is valid for exactly that time", async (time, ms) => {
  const clock = new ManualClock(0);
  const key = { name: "app", secret: "s" };
  const file = { bucket: "docs", name: "a/../b", details: { sha1: "abc", modifiedMs: 0 } };
  const { res, sent } = response();
  const access = {
    keyFor: ({ method }: IncomingMessage) => method && key,
    keyOf: () => key,
    isPublicObject: () => false,
    callerOf: () => ({ conditionValues: {} }),
    sign: (_key: unknown, text: string) => text,
    verify: (_key: unknown, text: string, signature: string) => text === signature,
    decide: () => ({ isAllowed: true }),
    check: () => undefined,
  };
  const context = stub<ObjectApiContext>({
    clock,
    access,
    objects: { find: async () => file, buckets: { isPublic: () => false } },
  });
  await answerShare({ context, req: request("GET"), res }, "docs", new URLSearchParams({ for: time }));
  const { path, expires } = JSON.parse(sent.body);
  const { pathname, searchParams } = new URL(path, "http://node");
  expect(sent.status).toBe(200);
  expect(pathname).toBe("/files/docs/a%2F..%2Fb");
  expect(Date.parse(expires)).toEqual(ms);
  await clock.advance(ms - 1);
  await findShared({ context, req: request("GET") }, file, searchParams);
  await clock.advance(1);
  await expect(findShared({ context, req: request("GET") }, file, searchParams)).rejects.toThrow("has expired");
});

describe("a signature", () => {
  function verify(url: string, headers: object, nowMs: number) {
    const rawHeaders = Object.entries(headers).flat();
    const http = stub<IncomingMessage>({ method: "GET", url, headers, rawHeaders, socket: {} });
    const secrets = secretFor({ keyOf: (name) => (name === "app" ? stub({ secret: "s" }) : null) });
    return outcomeOf(
      () => verifySignature(parseRequest(http, { hosts: [], s3ApiPath: "" }), secrets, nowMs)?.accessKey,
    );
  }
  const signed = (headers = {}, name = "app") =>
    signedHeaders("http://node", { method: "GET", path: "/", headers }, { name, secret: "s" }, 0);

  test.each([
    ["app", signed(), 900_000],
    ["403 RequestTimeTooSkewed", signed(), 900_001],
    ["403 RequestTimeTooSkewed", signed(), -900_001],
    ["403 AccessDenied", signed({ "x-amz-date": "19700101T990000Z" }), 0],
    ["403 AccessDenied", { ...signed(), "x-amz-acl": "private" }, 0],
    ["400 InvalidArgument", signed({ "x-amz-content-sha256": "a" }), 0],
    ["403 InvalidAccessKeyId", signed({}, "other"), 0],
  ])("in headers gives %s (%#)", (expected, headers, nowMs) => {
    expect(verify("/", headers, nowMs)).toBe(expected);
  });

  const COMPARED = "403 SignatureDoesNotMatch";
  const EXPIRED = "403 AccessDenied";
  const MALFORMED = "400 AuthorizationQueryParametersError";
  test.each([
    [1, 1_000, COMPARED],
    [1, 1_001, EXPIRED],
    [1, -900_000, COMPARED],
    [1, -900_001, EXPIRED],
    [0, 0, MALFORMED],
    [604_800, 0, COMPARED],
    [604_801, 0, MALFORMED],
  ])("in a URL for %i s is compared only while it is valid (at %i ms)", (seconds, nowMs, expected) => {
    const parts = [
      "Algorithm=AWS4-HMAC-SHA256",
      "Credential=app/19700101/eu/s3/aws4_request",
      "Date=19700101T000000Z",
      `Expires=${seconds}`,
      "SignedHeaders=host",
      "Signature=f",
    ];
    expect(verify(`/?X-Amz-${parts.join("&X-Amz-")}`, {}, nowMs)).toBe(expected);
  });

  test("of version 2 expires at its second", () => {
    expect([999, 1_000].map((nowMs) => verify("/?AWSAccessKeyId=app&Signature=f&Expires=1", {}, nowMs))).toEqual([
      COMPARED,
      EXPIRED,
    ]);
  });
});

const chunksOf = (...texts: string[]) => streamOf(...texts.map((text) => Buffer.from(text)));

test("a line and its bytes may be cut anywhere, but must have the announced length", async () => {
  const body = new LineAndBytes(chunksOf("a", "", "b", "\nc", "de"));
  const take = async (count: number) => {
    let text = "";
    for await (const chunk of body.take(count)) text += chunk;
    return text;
  };
  expect(await body.line()).toBe("ab");
  expect(await take(2)).toBe("cd");
  await expect(body.end()).rejects.toThrow("more bytes");
  await expect(take(3)).rejects.toThrow("2 bytes early");
  await body.end();
});

test("a first line has at most 1 MiB, and the rest of a refused body is closed", async () => {
  const longest = "x".repeat(2 ** 20);
  expect(await new LineAndBytes(chunksOf(longest)).line()).toHaveLength(2 ** 20);
  const chunks = chunksOf(longest, "x", "rest");
  const body = new LineAndBytes(chunks);
  await expect(body.line()).rejects.toMatchObject({ code: "TOO_LARGE" });
  await body.close();
  expect((await chunks.next()).done).toBe(true);
});

test.each([
  ["without CR", "\n"],
  ["within a line", "x".repeat(16_384)],
  ["too long", "x".repeat(16_385)],
  ["longer than announced", "x\r\n"],
])("the end of a chunk is refused: %s", async (why, text) => {
  const options = { signer: null, isSigned: false, sizeBytes: 1, announced: [], trailers: new Map() };
  await expect(listOf(decodeChunked(chunksOf("1\r\nx", text), options))).rejects.toMatchObject({
    status: 400,
    message: expect.stringContaining(why),
  });
});

describe("a long list", () => {
  const file = (name: string, sizeBytes: number, modifiedMs: number) => ({ name, sizeBytes, details: { modifiedMs } });
  const list: ListPage = async ({ from }) =>
    stub(
      from === ""
        ? { files: [file("a", 2, 3), file("b", 1, 1)], folders: [], next: "c", last: "b" }
        : { files: [file("c", 2, 2)], folders: ["d"], next: null },
    );
  const names = ({ entries }: { entries: readonly { name: string }[] }) => entries.map(({ name }) => name).join("");

  test.each([
    ["-name", "dc", "ba"],
    ["size", "db", "ac"],
    ["-size", "da", "cb"],
    ["time", "db", "ca"],
    ["-time", "da", "cb"],
  ] as const)("is shown in pages by %s, folders first", async (order, ...expected) => {
    const first = await sortedPage(list, 2, order, null);
    const second = await sortedPage(list, 2, order, first.last);
    expect([names(first), names(second), second.last]).toEqual([...expected, null]);
  });

  test("is read by name only as far as the page goes", async () => {
    expect((await pageByName(list, 2, "")).last).toEqual({ name: "b", rank: 0 });
    expect(names(await pageByName(list, 4, ""))).toBe("dabc");
  });
});

test("the examples for a new key name its first bucket, and the S3 API if there is one", () => {
  const examples = (value: string, buckets: string[] | null) =>
    examplesFor(
      stub({ cluster: { baseUrl: "https://a:1" }, settings: [{ name: "CASK_S3_API_PORT", value }] }),
      stub({ name: "app", secret: "s", buckets }),
    );
  expect(examples("", null)).toEqual({ curl: "curl -H 'Authorization: Bearer s' https://a:1/files/" });
  expect(examples("2", ["x", "y"])["aws-cli"]).toContain("--endpoint-url https://a:2 s3 ls s3://x/");
});

test("a search for lost names reports its progress once a second", async () => {
  const clock = new ManualClock();
  const { res, sent } = response();
  async function* scan() {
    for (const ms of [999, 1, 999]) {
      await clock.advance(ms);
      yield { found: [{ modifiedMs: 0, restored: ms === 1 }] };
    }
  }
  const objects = { buckets: { minioOrigin: { isOnDrive: false } } };
  await answerOrphans(stub({ clock, objects, orphans: { askAll: jest.fn(), scan } }), stub(res), {
    restore: true,
    bucket: null,
  });
  expect(sent.body.match(/\{"found.*/g)).toEqual(['{"found":2,"restored":1}', '{"found":3,"restored":1,"done":true}']);
});
