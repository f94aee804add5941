import { aclIn, aclInXml } from "../../../../src/api/s3/attributes/acl.ts";
import { signedInHeader, signedInUrl } from "../../../../src/api/s3/auth/credentials.ts";
import { checkPolicy, verifyForm } from "../../../../src/api/s3/auth/post-policy.ts";
import { signUrlV2 } from "../../../../src/api/s3/auth/signature-v2.ts";
import { asS3Error } from "../../../../src/api/s3/errors.ts";
import { headersIn, textOf } from "../../../../src/api/s3/headers.ts";
import { hostOf, locationOf, parseRequest } from "../../../../src/api/s3/request.ts";
import { CaskError } from "../../../../src/core/errors.ts";
import { outcomeOf, stub } from "../../../support/fakes/stub.ts";

const DATE = "20260102T030405Z";
const SCHEME = "AWS4-HMAC-SHA256";
const CREDENTIAL = "app/20260102/eu/s3/aws4_request";
const SIGNED = { accessKey: "app", region: "eu", date: DATE, headers: ["a", "b"], signature: "f" };

test.each<[object, unknown]>([
  [{}, { ...SIGNED, expiresSeconds: null }],
  [
    { "x-amz-date": undefined, date: "Fri, 02 Jan 2026 03:04:05 GMT" },
    { ...SIGNED, expiresSeconds: null },
  ],
  [{ "x-amz-date": "soon" }, "403 AccessDenied"],
  [{ "x-amz-date": "20260103T030405Z" }, "400 AuthorizationHeaderMalformed"],
  [{ authorization: "Bearer x" }, null],
  [{ authorization: "AWS a" }, "400 InvalidArgument"],
  [{ authorization: "Other a" }, "400 InvalidArgument"],
  [{ authorization: `${SCHEME} Credential=${CREDENTIAL},Signature=f` }, "400 AuthorizationHeaderMalformed"],
])("reads a signature in any order, with the headers %j", (more, expected) => {
  const headers = {
    authorization: `${SCHEME} Signature=f, SignedHeaders=a; b, Credential=${CREDENTIAL}`,
    "x-amz-date": DATE,
    ...more,
  };
  expect(outcomeOf(() => signedInHeader(stub({ http: { headers } })))).toEqual(expected);
});

test("a signed URL needs each parameter", () => {
  const valid = {
    Algorithm: SCHEME,
    Credential: CREDENTIAL,
    Date: DATE,
    Expires: "5",
    SignedHeaders: "a;b",
    Signature: "f",
  };
  const read = (more: object) => {
    const query = new Map(Object.entries({ ...valid, ...more }).map(([name, value]) => [`X-Amz-${name}`, value]));
    return outcomeOf(() => signedInUrl(stub({ query })));
  };
  expect(read({})).toEqual({ ...SIGNED, expiresSeconds: 5 });
  for (const more of [{ Algorithm: "x" }, { Date: "20260102" }, { Credential: "app" }, { Signature: undefined }])
    expect(read(more)).toBe("400 AuthorizationQueryParametersError");
});

test.each([
  [{}, "403 SignatureDoesNotMatch"],
  [{ policy: "" }, "400 InvalidArgument"],
  [{ "x-amz-credential": "" }, "400 InvalidArgument"],
  [{ "x-amz-credential": "app" }, "400 InvalidArgument"],
  [{ "x-amz-algorithm": "x" }, "400 InvalidArgument"],
])("refuses a form with a wrong signature and %j", (more, expected) => {
  const form = {
    policy: "x",
    "x-amz-algorithm": SCHEME,
    "x-amz-credential": CREDENTIAL,
    "x-amz-date": DATE,
    "x-amz-signature": "f",
    ...more,
  };
  const fields = new Map(Object.entries(form).filter(([, value]) => value !== ""));
  expect(outcomeOf(() => verifyForm(fields, () => "secret"))).toBe(expected);
});

describe("the policy of a form", () => {
  const RANGE = "content-length-range";
  const check = (conditions: unknown, nowMs = 999) => {
    const policy = btoa(JSON.stringify({ expiration: new Date(1_000), conditions }));
    return outcomeOf(() => checkPolicy(new Map([["policy", policy]]), nowMs));
  };

  test("allows the sizes that all its ranges allow, until it expires", () => {
    expect(check([])).toEqual({ minBytes: 0, maxBytes: Number.POSITIVE_INFINITY });
    expect(
      check([
        [RANGE, 5, 5],
        [RANGE, 0, 9],
      ]),
    ).toEqual({ minBytes: 5, maxBytes: 5 });
    expect(check([], 1_000)).toBe("403 AccessDenied");
  });

  test("is refused if it is malformed", () => {
    for (const condition of [null, "a", ["eq", "$a"], ["has", "$a", ""], [RANGE, -1, 1], [RANGE, 2, 1]])
      expect(check([condition])).toBe("400 InvalidPolicyDocument");
    expect(check({})).toBe("400 InvalidPolicyDocument");
    expect(outcomeOf(() => checkPolicy(new Map([["policy", "x"]]), 0))).toBe("400 InvalidPolicyDocument");
  });
});

const ALL = "http://acs.amazonaws.com/groups/global/AllUsers";

test.each([
  [{ "x-amz-grant-read": `id="a", uri="${ALL}"` }, "public-read"],
  [{ "x-amz-grant-full-control": "id=a" }, "private"],
  [{ "x-amz-grant-write": `uri="${ALL}"` }, "501 NotImplemented"],
  [{ "x-amz-grant-read": "a" }, "400 InvalidRequest"],
  [{ "x-amz-grant-read": "id=a", "x-amz-acl": "private" }, "400 InvalidRequest"],
  [{ "x-amz-acl": "x" }, "400 InvalidArgument"],
])("the ACL in %j is %s", (headers, expected) => {
  expect(outcomeOf(() => aclIn({ headers }))).toBe(expected);
});

test.each([
  ["", "private"],
  [undefined, "400 MalformedXML"],
  [{ Grant: { Grantee: { URI: ALL }, Permission: "READ" } }, "public-read"],
  [{ Grant: { Permission: "READ" } }, "400 MalformedACLError"],
])("the ACL in the list %j is %s", (AccessControlList, expected) => {
  expect(outcomeOf(() => aclInXml({ AccessControlList }))).toBe(expected);
});

test.each([
  [400, ["BAD_REQUEST", "KEY_MISMATCH", "TOO_LARGE", "STALLED", "KEY_COLLISION"]],
  [403, ["QUOTA_EXCEEDED", "UNAUTHORIZED", "FORBIDDEN", "CROSS_ORIGIN"]],
  [404, ["NOT_FOUND", "DELETED"]],
  [405, ["BAD_METHOD"]],
  [412, ["PRECONDITION_FAILED"]],
  [416, ["BAD_RANGE"]],
  [500, ["INTERNAL"]],
  [501, ["NOT_BUILT"]],
  [503, ["DONT_KNOW", "OVERLOADED"]],
  [507, ["NO_SPACE"]],
] as const)("clients get %i for %j, with the reason", (status, codes) => {
  for (const code of codes)
    expect(asS3Error(new CaskError(code, "why"))).toMatchObject({
      status,
      message: expect.stringMatching(/(^|\w: )why$/),
    });
});

describe("a virtual-hosted style request", () => {
  const query = "AWSAccessKeyId=app&Signature=a+b&Expires=9&versionId=1&acl&other=1&content-type=t&x-amz-b=2&x-amz-a=1";
  const CONTEXT = { hosts: ["node"], s3ApiPath: "" };
  const request = parseRequest(
    stub({ method: "GET", url: `/a/b%20c?${query}`, headers: { host: "docs.node:1" }, socket: { encrypted: true } }),
    CONTEXT,
  );

  test("is signed in version 2 with the bucket, and with sorted headers and parameters", () => {
    expect(signUrlV2(request, () => "s", 0)).toMatchObject({
      signature: "a+b",
      text: "GET\n\nt\n9\nx-amz-a:1\nx-amz-b:2\n/docs/a/b%20c?acl&versionId=1",
    });
  });

  test.each(["AWSAccessKeyId", "Signature", "Expires"])("has no signature of version 2 without %s", (missing) => {
    expect(
      signUrlV2({ ...request, query: new Map([...request.query].filter(([name]) => name !== missing)) }, () => "s", 0),
    ).toBeNull();
  });

  test("names its node and its object", () => {
    expect(hostOf(request)).toBe("node:1");
    expect(locationOf(request, CONTEXT)).toBe("https://docs.node:1/a/b%20c");
  });
});

test("empty headers count as missing, and only repeated metadata loses its spaces", () => {
  const headers = { "x-amz-acl": "", "x-amz-meta-a": "", "x-amz-meta-b": "1, 2", "cache-control": "1, 2" };
  expect(headersIn(stub({ headers, headersDistinct: { "x-amz-meta-b": ["1", "2"] } }), new Map())).toEqual({
    "x-amz-meta-a": "",
    "x-amz-meta-b": "1,2",
    "cache-control": "1, 2",
  });
  expect(["\xc3\xa4", "\xe4"].map(textOf)).toEqual(["ä", "ä"]);
});

test("a refusal names all parts of a signature that are missing", () => {
  expect(() => signedInHeader(stub({ http: { headers: { authorization: `${SCHEME} Signature=f` } } }))).toThrow(
    "Credential and SignedHeaders missing",
  );
  expect(() => signedInUrl(stub({ query: new Map([["X-Amz-Date", DATE]]) }))).toThrow(
    "X-Amz-Algorithm, X-Amz-Credential, X-Amz-Expires",
  );
});
