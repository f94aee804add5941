import * as fc from "fast-check";
import { Access } from "../../../src/api/access/access.ts";
import { questionOf } from "../../../src/api/access/route-questions.ts";
import { OPERATIONS } from "../../../src/api/s3/operations.ts";
import { ROUTES } from "../../../src/api/schemas/routes.ts";
import type { AccessKey } from "../../../src/core/access-key.ts";
import { ANY_PREFIX, GRANTED_RIGHTS, grantsOf, isBelow, rightsFrom, type Scope } from "../../../src/core/grants.ts";
import { ACTIONS, type Action, withVersion } from "../../../src/model/iam/policy/actions.ts";
import { settingsOfPolicy, statementsOfAcl, statementsOfPolicy } from "../../../src/model/iam/policy/bucket-policy.ts";
import { readPolicy } from "../../../src/model/iam/policy/document.ts";
import { evaluate, type Question } from "../../../src/model/iam/policy/evaluate.ts";
import { allow, deny, forEverybody, policy } from "../../support/access/policies.ts";
import { stub } from "../../support/fakes/stub.ts";

const oneOf = fc.constantFrom;
const BUCKET = oneOf("docs", "docs2", "forks");
const NAME = oneOf("a", "a/x", "a/b/x", "ab/x", "a/../x", "a/..\\x", "*/x", "c/x");
const RIGHT_FOR = {
  list: "read",
  read: "read",
  inspect: "read",
  add: "add",
  write: "write",
  configure: "write",
  limit: "admin",
} as const;
type Need = keyof typeof RIGHT_FOR;

/** How version 0.3 decided for one key. `forks` is a space of the build cache. */
function formerlyAllows(key: AccessKey, need: Need, bucket: string | null, scope: Scope): boolean {
  if (need === "list" && key.name !== "anonymous") return true;
  if (need === "inspect" && key.name === "anonymous") return false;
  const needed = need === "configure" && key.buckets !== null && bucket === "forks" ? "admin" : RIGHT_FOR[need];
  return grantsOf(key).some(
    (grant) =>
      (grant.bucket === null || grant.bucket === bucket) &&
      GRANTED_RIGHTS.indexOf(grant.right) >= GRANTED_RIGHTS.indexOf(needed) &&
      (grant.prefix === "" || scope === ANY_PREFIX || (scope !== undefined && isBelow(grant.prefix, scope))),
  );
}

/** What a request needed in version 0.3, and where; and what it asks now. */
type Kind = readonly [
  needs: readonly Need[],
  where: "name" | "any" | "bucket" | "none",
  asked: Omit<Question, "bucket">,
];

const FOR_PREFIXES =
  /^(List(Objects|ObjectVersions|Multi)|HeadBucket|CreateBucket|DeleteObjects|GetBucket(Location|Versioning)|GetObjectLock)/;
const NEVER_PUBLIC = { without: "everybody" } as const;
const KINDS: readonly Kind[] = [
  ...OPERATIONS.filter(({ name }) => !name.includes("Notification")).flatMap(
    ({ name, request, upload, action }): Kind[] => {
      if (name === "ListBuckets") return [[["list"], "none", { action }]];
      if (name === "DeleteObjects") return [[["write"], "any", { action, scope: ANY_PREFIX }]];
      const where = request.includes("/key") ? "name" : FOR_PREFIXES.test(name) ? "any" : "bucket";
      const isNew = upload !== undefined || name === "CreateBucket";
      const need = isNew ? "add" : /^(GET|HEAD)/.test(request) ? "read" : where === "name" ? "write" : "configure";
      return [...new Set([action, withVersion(action, "1")])].map((each) => [[need], where, { action: each, isNew }]);
    },
  ),
  [["write"], "name", { action: "s3:PutObject" }],
  [["add"], "name", { action: "s3:PutObjectAcl", isNew: true }],
  [["write"], "bucket", { action: "s3:CreateBucket", isWhole: true }],
  [["write"], "bucket", { action: "s3:PutObject", scope: "a/x", isWhole: true }],
  [["inspect"], "name", { action: "s3:GetObjectVersion", ...NEVER_PUBLIC }],
  [["inspect"], "any", { action: "s3:ListBucketVersions", ...NEVER_PUBLIC }],
  [["write", "inspect"], "name", { action: "s3:DeleteObjectVersion", ...NEVER_PUBLIC }],
  [["limit"], "name", { action: "s3:BypassGovernanceRetention" }],
  [["limit"], "bucket", { action: "cask:Administer" }],
  [["configure"], "none", { action: "s3:CreateBucket" }],
  [["inspect"], "none", { action: "cask:Inspect" }],
  [["read"], "none", { action: "cask:ReadBlob" }],
  [["write"], "none", { action: "cask:WriteBlob" }],
];

const GRANT = fc
  .record({ bucket: fc.option(BUCKET), prefix: oneOf("", "a/", "a/b/", "*/"), right: oneOf("read", "add", "write") })
  .map((grant) => (grant.bucket ? grant : { ...grant, prefix: "" }));
const WHOLE = fc.record({ right: oneOf("read", "write", "admin"), buckets: fc.option(fc.tuple(BUCKET), { freq: 3 }) });
const CLUSTER = fc.record({
  own: fc.oneof(WHOLE, fc.array(GRANT, { minLength: 1, maxLength: 3 }).map(rightsFrom)),
  open: fc.option(WHOLE, { freq: 2 }),
  folder: oneOf("none/", "", "a", "a/"),
  bucketAcl: oneOf("private", "private", "public-read"),
});

type ValueOf<Generator> = Generator extends fc.Arbitrary<infer Value> ? Value : never;

test("100,000 requests get the answer of version 0.3, except for one correction", async () => {
  const request = fc.tuple(oneOf(...KINDS), BUCKET, NAME, fc.nat(5), oneOf(undefined, "private", "public-read"));
  const requests = await fc.sample<ValueOf<typeof request>>(request, {
    seed: 1,
    numRuns: 5_000,
    plugins: [fc.unbiased()],
  });
  const differing: unknown[] = [];
  const counts = { true: 0, false: 0 };
  const clusters = await fc.sample<ValueOf<typeof CLUSTER>>(CLUSTER, {
    seed: 2,
    numRuns: 500,
    plugins: [fc.unbiased()],
  });
  for (const [i, cluster] of clusters.entries()) {
    const { own, open, folder, bucketAcl } = cluster;
    const app = { ...own, name: "app", secret: "s" };
    const anonymous = open && { ...open, name: "anonymous", secret: "" };
    const stored = settingsOfPolicy(forEverybody(allow("GetObject", `docs/${folder}*`)), "docs");
    const ofBucket = [...statementsOfPolicy(stored, "docs"), ...statementsOfAcl(bucketAcl)];
    const access = new Access(
      stub({
        keys: anonymous ? [app, anonymous] : [app],
        cacheSpaces: ["forks"],
        buckets: { statements: () => ofBucket },
      }),
    );
    for (const [[needs, where, asked], named, name, who, acl] of requests.slice((i % 25) * 200).slice(0, 200)) {
      const key = who === 0 ? null : who === 1 ? anonymous : app;
      const bucket = where === "none" ? null : named;
      const scope = where === "name" ? name : undefined;
      const had = (each: AccessKey | null, need: Need) =>
        each !== null && formerlyAllows(each, need, bucket, where === "any" ? ANY_PREFIX : scope);
      const isPublic = acl
        ? acl === "public-read"
        : bucketAcl === "public-read" || (bucket === "docs" && name.startsWith(folder));
      const isDownload = needs[0] === "read" && /GetObject(Version)?$/.test(asked.action);
      const former =
        (key !== null && needs.every((need) => had(key, need) || had(anonymous, need))) || (isDownload && isPublic);
      // The correction: a key that only reads could change old versions where `anonymous` may write.
      const expected = former && (needs.length === 1 || had(key, "write"));
      counts[`${expected}`]++;
      if (access.may({ key, conditionValues: {} }, { bucket, scope, file: { acl }, ...asked }) !== expected)
        differing.push(JSON.stringify([cluster, who, asked, bucket, name]));
    }
  }
  expect(differing.slice(0, 3)).toEqual([]);
  expect(counts.true + counts.false).toBe(100_000);
  expect(Math.min(counts.true, counts.false) > 10_000).toBe(true);
});

test("no session exceeds its parent or its policy, and a Deny also covers versions", async () => {
  const statement = fc
    .tuple(
      oneOf(allow, allow, deny),
      oneOf("*", "Get*", "GetObject", "DeleteObject", "*Version*", "ListBucket"),
      oneOf("*", "docs*", "docs/a/*", "*/x", "docs"),
    )
    .map(([effect, action, resource]) => effect(action, resource));
  const statements = fc.array(statement, { minLength: 1, maxLength: 3 }).map((all) => readPolicy(policy(...all), "p"));
  const property = fc.property(statements, statements, BUCKET, NAME, (key, session, bucket, scope) => {
    const decide = (action: Action, more: object) =>
      evaluate({ key, anonymous: [], bucket: [], ...more }, { action, bucket, scope }, {});
    return ACTIONS.every((action) => {
      const both = decide(action, { session });
      const parent = decide(action, {});
      const alone = decide(action, { key: session });
      const isPassed =
        both.statement?.denies && decide(withVersion(action, "1"), { session, anonymous: key }).isAllowed;
      return (
        both.isAllowed === (parent.isAllowed && alone.isAllowed) &&
        !isPassed &&
        !(parent.isAllowed && action.startsWith("cask:"))
      );
    });
  });
  await fc.assert(property, { seed: 3, numRuns: 500 });
});

test("each operation and each route for clients names an action", () => {
  const ofRoutes = ROUTES.flatMap((route) =>
    Object.entries(route.methods).flatMap(([method, need]) => {
      if (need === "nothing" || need === "node" || need === "operate") return [];
      return [questionOf(stub({ method, url: route.at[0], headers: {} }), route, need, () => "cache")];
    }),
  );
  expect([...OPERATIONS, ...ofRoutes].filter(({ action }) => !ACTIONS.includes(action))).toEqual([]);
});
