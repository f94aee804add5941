import { readFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { operationOf } from "../../../src/api/s3/dispatch.ts";
import { HINTS, namesOf } from "../../../src/api/s3/headers.ts";
import { OPERATIONS } from "../../../src/api/s3/operations.ts";
import { parseRequest } from "../../../src/api/s3/request.ts";
import { UNSUPPORTED_HEADERS, UNSUPPORTED_PARAMETERS } from "../../../src/api/s3/unsupported.ts";
import { type Member, type SdkOperation, sdkOperations } from "../../support/s3/sdk-operations.ts";

const OPERATIONS_OF_SDK = sdkOperations();
const SERVED = new Set(OPERATIONS.map(({ name }) => name));

const PARAMETERS = new Map(OPERATIONS.map(({ name, parameters = [] }) => [name, parameters]));

/** Every operation reads the headers of HTTP itself, and these. */
const COMMON = [
  "x-amz-expected-bucket-owner",
  "x-amz-sdk-checksum-algorithm",
  "content-*",
  "cache-control",
  "expires",
  "range",
];
const HEADERS = new Map(OPERATIONS.map(({ name, headers = [] }) => [name, namesOf([...headers, ...COMMON, ...HINTS])]));

/** The operation that a request gets, or the message with which it is refused. */
function answerTo({ method, path }: Pick<SdkOperation, "method" | "path">, members: readonly Member[]): string {
  const parameters = members.flatMap(({ kind, name }) => (kind === "parameter" ? [`${name}=1`] : []));
  const headers = Object.fromEntries(members.flatMap(({ kind, name }) => (kind === "header" ? [[name, "1"]] : [])));
  const url = [path, ...parameters].join("&").replace(/^([^?&]*)&/, "$1?");
  try {
    const request = { method, url, headers, headersDistinct: {} } as unknown as IncomingMessage;
    return operationOf(parseRequest(request, { hosts: [], s3ApiPath: "" })).name;
  } catch (error) {
    return String(error);
  }
}

test("the SDK describes its operations", () => {
  expect(OPERATIONS_OF_SDK.length).toBeGreaterThan(100);
  expect(OPERATIONS_OF_SDK.find(({ name }) => name === "UploadPart")).toMatchObject({
    method: "PUT",
    path: "/docs/a?x-id=UploadPart",
    required: [
      { kind: "parameter", name: "partNumber" },
      { kind: "parameter", name: "uploadId" },
    ],
  });
  expect([...SERVED].filter((name) => !OPERATIONS_OF_SDK.some((operation) => operation.name === name))).toEqual([
    "ListenBucketNotification",
  ]); // of MinIO
});

test.each(OPERATIONS_OF_SDK)("$name is served, or refused by name", (operation) => {
  const { name, required, optional } = operation;
  const refused = /^Error: .*(support|not allowed|no such thing)/;
  // Also without `x-id`, which not all clients send.
  const plain = { ...operation, path: operation.path.replace(/[?&]x-id=\w+/, "") };
  const isPlain = name === "ListDirectoryBuckets"; // its URL has nothing else
  for (const sent of isPlain ? [operation] : [operation, plain]) {
    expect(answerTo(sent, required)).toEqual(SERVED.has(name) ? name : expect.stringMatching(refused));
    for (const member of optional) {
      const answer = answerTo(sent, [...required, member]);
      if (answer !== name) expect(answer).toMatch(refused);
      if (SERVED.has(name) && answer !== name) expect(answer).toContain(member.name);
      // A download with an unknown parameter is served, so that nobody notices a new one.
      if (answer === name && member.kind === "parameter") expect(PARAMETERS.get(name)).toContain(member.name);
      if (answer === name && member.kind === "header") expect(member.name).toMatch(HEADERS.get(name) as RegExp);
    }
  }
});

test("refuses exactly the names that the SDK has, and that no operation of cask reads", () => {
  const members = OPERATIONS_OF_SDK.flatMap(({ required, optional }) => [...required, ...optional]);
  const named = (kind: string) => [...new Set(members.flatMap((each) => (each.kind === kind ? [each.name] : [])))];
  const inPaths = OPERATIONS_OF_SDK.flatMap(({ path }) => [...new URLSearchParams(path.split("?")[1]).keys()]);
  const read = OPERATIONS.flatMap(({ request, parameters = [] }) => [request.split("?")[1], ...parameters]);
  const parameters = new Set([...named("parameter"), ...inPaths].filter((name) => ![...read, "x-id"].includes(name)));
  expect(UNSUPPORTED_PARAMETERS).toEqual([...parameters].sort());

  const headers = named("header").filter((name) => ![...HEADERS.values()].some((known) => known.test(name)));
  expect(headers.filter((name) => !namesOf(UNSUPPORTED_HEADERS).test(name))).toEqual([]);
  expect(UNSUPPORTED_HEADERS.filter((pattern) => !headers.some((name) => namesOf([pattern]).test(name)))).toEqual([]);
});

describe("docs/s3-reference.md", () => {
  const [, section = ""] =
    /^## Supported operations\n(.*?)\n## /ms.exec(readFileSync("docs/s3-reference.md", "utf8")) ?? [];
  const rows = section.split("\n").map((line) => line.split("|").map((cell) => cell.trim()));
  const markedAs = (level: string) =>
    rows.flatMap(([, , support, names = ""]) => (support === level ? names.split(", ") : []));

  test("marks exactly the served operations as supported or partly supported", () => {
    expect([...markedAs("supported"), ...markedAs("partly")].sort()).toEqual([...SERVED].sort());
  });

  test("marks as unsupported only S3 operations that are not served", () => {
    const unserved = OPERATIONS_OF_SDK.map(({ name }) => name).filter((name) => !SERVED.has(name));
    expect(markedAs("no")).not.toEqual([]);
    expect(unserved).toEqual(expect.arrayContaining(markedAs("no")));
  });

  test("lists the ignored headers", () => {
    expect([...section.matchAll(/`(x-amz-[\w*-]+)`/g)].map(([, name]) => name)).toEqual(HINTS);
  });
});
