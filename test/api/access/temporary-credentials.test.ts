import { createHmac, generateKeyPairSync, sign } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { openEnvelope, sealEnvelope } from "../../../src/api/schemas/envelope.ts";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { SystemRandom } from "../../../src/core/random.ts";
import {
  allow,
  BOSS,
  credentialsIn,
  deny,
  FORM,
  type PolicyNode,
  policy,
  startPolicyNode,
  type Who,
} from "../../support/access/policies.ts";

const ALL = allow("*", "*");
const { publicKey, privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
const keyIds = ["first"];
const asked: unknown[] = [];
const issuer = createServer(({ url, headers }, res) => {
  asked.push(url);
  const keys = keyIds.map((kid) => ({ ...publicKey.export({ format: "jwk" }), kid }));
  res
    .setHeader("connection", "close")
    .end(JSON.stringify(url === "/keys" ? { keys } : { issuer: "us", jwks_uri: `http://${headers.host}/keys` }));
});
let node: PolicyNode;

beforeAll(async () => {
  await once(issuer.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${(issuer.address() as AddressInfo).port}/`;
  node = await startPolicyNode({
    CASK_OPENID_URL: url,
    CASK_OPENID_AUDIENCE: "cask",
    CASK_OPENID_RULES: "pod:*=readonly,pod:lost=missing",
  });
  for (const name of ["a/1", "b/1"]) await node.s3(BOSS, `PUT /docs/${name}`, "x");
});
afterAll(() => node.stop().finally(() => issuer.close()));
afterEach(() => jest.restoreAllMocks());

const outcome = async (who: Who | null, request = "GET /docs/a/1") => (await node.s3(who, request)).code || "ok";

describe("AssumeRole", () => {
  test("keeps the prefixes of the parent, and its permission to add", async () => {
    const parent = { name: "part", secret: "secret-of-part" };
    await node.operate("/keys/", { name: "part", right: "add", buckets: "docs/a/", key_secret: parent.secret });
    const session = await node.session(parent, ALL);
    expect((await node.s3(session, "GET /docs")).body.match(/(?<=<Key>)[^<]+/g)).toEqual(["a/1"]);
    expect(await outcome(session, "PUT /docs/a/2")).toBe("ok");
    expect(await outcome(session, "PUT /docs/a/1")).toBe("AccessDenied");
  });

  test("gives 12 hours to a client that asks for a week", async () => {
    const answer = await node.assume(BOSS, { DurationSeconds: String(7 * 86_400) });
    const endsMs = Date.parse(/<Expiration>(.*?)</.exec(answer.body)?.[1] ?? "");
    expect(Math.round((endsMs - Date.now()) / 3_600_000)).toBe(12);
    expect(await outcome(credentialsIn(answer))).toBe("ok");
  });

  test("makes credentials that need their own token, and expire", async () => {
    const session = credentialsIn(await node.assume(BOSS, { DurationSeconds: "300" }));
    const other = await node.session(BOSS);
    const wrong = [
      { ...session, token: other.token },
      { ...session, token: `${session.token}=` },
      { ...BOSS, token: "a" },
    ];
    for (const who of wrong) expect(await outcome(who)).toBe("InvalidToken");
    expect(await outcome(session)).toBe("ok");
    expect((await node.assume(session)).code).toBe("AccessDenied");
    jest.spyOn(SystemClock.prototype, "wallMs").mockReturnValue(Date.now() + 301_000);
    expect(await outcome(session)).toBe("ExpiredToken");
    expect(await outcome(other)).toBe("ok");
  });

  test("limits URLs of version 2", async () => {
    const { name, secret, token } = await node.session(BOSS, allow("GetObject", "docs/a/*"));
    const get = (path: string) => {
      const Signature = createHmac("sha1", secret)
        .update(`GET\n\n\n9999999999\nx-amz-security-token:${token}\n${path}`)
        .digest("base64");
      return outcome(
        null,
        `GET ${path}?${new URLSearchParams({ AWSAccessKeyId: name, Expires: "9999999999", Signature, "x-amz-security-token": token })}`,
      );
    };
    expect(await get("/docs/a/1")).toBe("ok");
    expect(await get("/docs/b/1")).toBe("AccessDenied");
  });

  test.each([
    ["MalformedPolicyDocument", { Policy: "" }],
    ["PackedPolicyTooLarge", { Policy: policy(ALL).padEnd(2_049) }],
    ["InvalidParameterValue", { DurationSeconds: "31536001" }],
    ["InvalidParameterValue", { "PolicyArns.member.1.arn": "a" }],
    ["InvalidAction", { Action: "GetSessionToken" }],
  ])("answers a wrong request with %s", async (code, fields) => {
    expect((await node.assume(BOSS, fields)).code).toBe(code);
  });

  test.each([{}, { "x-amz-content-sha256": "UNSIGNED-PAYLOAD" }])(
    "refuses a changed body with the headers %j",
    async (headers) => {
      expect((await node.assume(BOSS, {}, "&DurationSeconds=9", headers)).code).toBe("SignatureDoesNotMatch");
    },
  );
});

describe("AssumeRoleWithWebIdentity", () => {
  function exchange(claims: object, header = {}) {
    const parts = [
      { alg: "ES256", kid: "first", ...header },
      { iss: "us", aud: "cask", sub: "pod:a", exp: Date.now() / 1_000 + 600, ...claims },
    ];
    const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
    const signature = sign("sha256", Buffer.from(signed), { key: privateKey, dsaEncoding: "ieee-p1363" }).toString(
      "base64url",
    );
    return node.s3(null, "POST /", `Action=AssumeRoleWithWebIdentity&WebIdentityToken=${signed}.${signature}`, FORM);
  }

  test("gives the policies of rules and claims, while they exist", async () => {
    await node.operate("/policies/", { name: "web", policy: policy(ALL) });
    const byRule = credentialsIn(await exchange({}));
    const byClaim = credentialsIn(await exchange({ policy: ["other", "web"] }));
    expect(await outcome(byRule)).toBe("ok");
    expect(await outcome(byRule, "PUT /docs/c")).toBe("AccessDenied");
    expect(await outcome(byClaim, "PUT /docs/c")).toBe("ok");
    await node.operate("/policies/remove/", { name: "web" });
    expect(await outcome(byClaim)).toBe("AccessDenied");
  });

  test("puts claims into policy variables as text, and grants nothing by a claim that it has not seen", async () => {
    const store = (...statements: object[]) =>
      node.operate("/policies/", { name: "home", policy: policy(...statements) });
    const prefix = (claim: string) => `docs/\${jwt:${claim}}/*`;
    await store(allow("PutObject", prefix("preferred_username")));
    const sessions = await Promise.all(
      ["a", "*", undefined].map(async (name) =>
        credentialsIn(await exchange({ policy: "home", preferred_username: name })),
      ),
    );
    const outcomes = () => Promise.all(sessions.map((each) => outcome(each, "PUT /docs/a/own")));
    expect(await outcomes()).toEqual(["ok", "AccessDenied", "AccessDenied"]);
    await store(ALL, deny("*", prefix("email")));
    expect(await outcomes()).toEqual(sessions.map(() => "AccessDenied"));
  });

  test.each([
    [{ aud: "other", azp: "cask" }, 400],
    [{ iss: "them" }, 400],
    [{ aud: "other" }, 400],
    [{ exp: undefined }, 400],
    [{ exp: 1 }, 400],
    [{ sub: "" }, 400],
    [{ sub: "job" }, 403],
    [{ sub: "pod:lost" }, 403],
  ])("answers the claims %j with %i", async (claims, status) => {
    expect((await exchange(claims)).status).toBe(status);
  });

  test("finds a new signing key of the issuer, but does not ask it for each unknown one", async () => {
    await exchange({});
    jest.spyOn(SystemClock.prototype, "nowMs").mockReturnValue(new SystemClock().nowMs());
    keyIds.push("second");
    asked.length = 0;
    expect((await exchange({}, { kid: "second" })).status).toBe(200);
    for (const header of [{ kid: "third" }, { alg: "none" }, { alg: "HS256" }])
      expect((await exchange({}, header)).status).toBe(400);
    expect(asked).toEqual(["/", "/keys"]);
  });
});

describe("mc admin", () => {
  const admin = (request: string, body: string | Buffer = "", who: Who = BOSS) =>
    node.s3(who, request.replace(" ", " /minio/admin/v3/"), body);

  test("reads what mc has encrypted", async () => {
    const envelope = Buffer.from(
      "mLFZNfT0TmkOj9DaKwrrVsd3QJl5aSipSqKzeT17VjsAf/bpZPQ3180dDL5msIlZIpNbv2/x2O82EOCiZcCDd2DTNBdivMkpMlNEH+0tfK3eVQMUgoiTFdDhHOVblRbV+f9UGvOcJJc=",
      "base64",
    );
    expect(JSON.parse(await openEnvelope(envelope, BOSS.secret))).toMatchObject({ secretKey: "one password" });
  });

  test("adds a user whose secret is no bearer token, and whose sessions end with it", async () => {
    const user = { name: "shop", secret: "one password" };
    const body = await sealEnvelope(
      JSON.stringify({ secretKey: user.secret }).padEnd(20_000),
      BOSS.secret,
      new SystemRandom(),
    );
    expect((await admin("PUT add-user?accessKey=shop", body)).status).toBe(200);
    await admin("PUT set-user-or-group-policy?policyName=readonly&userOrGroup=shop");
    const session = await node.session(user);
    const asBearer = await node.http(null, "GET /files/docs/a/1", "", { authorization: `Bearer ${user.secret}` });
    expect(await outcome(session)).toBe("ok");
    expect((await node.http(user, "GET /files/docs/a/1")).status).toBe(200);
    expect(asBearer.status).toBe(401);
    await admin("PUT set-user-status?accessKey=shop&status=disabled");
    expect(JSON.parse((await admin("GET user-info?accessKey=shop")).body)).toMatchObject({
      policyName: "readonly",
      status: "disabled",
    });
    expect(await outcome(session)).toBe("InvalidAccessKeyId");
    expect(await admin("GET user-info?accessKey=none")).toMatchObject({
      status: 404,
      body: expect.stringContaining("XMinioAdminNoSuchUser"),
    });
    for (const _ of [1, 2]) expect((await admin("DELETE remove-user?accessKey=shop")).status).toBe(200);
  });

  test("is only for admin keys, and names what cask lacks", async () => {
    for (const who of [await node.session(BOSS), await node.keyWith("app", ALL)])
      expect((await admin("GET list-canned-policies", "", who)).status).toBe(403);
    expect(await admin("GET groups")).toMatchObject({ status: 501, body: expect.stringContaining("GET groups") });
  });
});
