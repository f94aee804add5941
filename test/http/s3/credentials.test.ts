import { CaskError } from "../../../src/core/errors.ts";
import { aclIn, aclInXml } from "../../../src/http/s3/attributes/acl.ts";
import { signedInHeader, signedInUrl } from "../../../src/http/s3/auth/credentials.ts";
import { checkPolicy, verifyForm } from "../../../src/http/s3/auth/post-policy.ts";
import { asS3Error } from "../../../src/http/s3/errors.ts";
import { outcomeOf, stub } from "../../support/fakes/stub.ts";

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
  [{ authorization: "AWS a:b" }, "400 InvalidRequest"],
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
