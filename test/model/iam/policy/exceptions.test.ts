/** Follows "IAM JSON policy elements: NotAction" and "NotResource" in the IAM user guide. */
import * as fc from "fast-check";
import { ANY_PREFIX, type Scope } from "../../../../src/core/grants.ts";
import type { Action } from "../../../../src/model/iam/policy/actions.ts";
import { settingsOfPolicy, statementsOfPolicy } from "../../../../src/model/iam/policy/bucket-policy.ts";
import { readPolicy } from "../../../../src/model/iam/policy/document.ts";
import { evaluate } from "../../../../src/model/iam/policy/evaluate.ts";
import { concernsAdminAction, isCovered, type StatementJson } from "../../../../src/model/iam/policy/statement-json.ts";
import { fromMinio } from "../../../../src/model/iam/stored-policies.ts";
import { allow, deny, forEverybody, negated, policy } from "../../../support/access/policies.ts";

const ALL = allow("*", "*");
const BUCKETS = ["docs", "docs2"];
const NAMES = ["a", "a/x", "a/b/x", "c/x"];
const ON_OBJECTS = ["s3:GetObject", "s3:PutObject", "s3:DeleteObject"] as const;
const ON_BUCKETS = ["s3:ListBucket", "s3:PutBucketPolicy"] as const;

function may(statements: readonly object[], action: Action, bucket: string, scope?: Scope): boolean {
  const key = readPolicy(policy(...statements), "p");
  return evaluate({ key, anonymous: [], bucket: [] }, { action, bucket, scope }, {}).isAllowed;
}

/** IAM's rules, without any of cask's code. */
function appliesInIam(statement: StatementJson, action: string, path: string): boolean {
  const isIn = (patterns: StatementJson["Action"], text: string) =>
    [patterns ?? []].flat().some((each) => new RegExp(`^${each.replaceAll("*", ".*")}$`).test(text));
  const arn = `arn:aws:s3:::${path}`;
  const hasAction = statement.NotAction ? !isIn(statement.NotAction, action) : isIn(statement.Action, action);
  const hasResource = statement.NotResource ? !isIn(statement.NotResource, arn) : isIn(statement.Resource, arn);
  return hasAction && hasResource;
}

function allowsInIam(statements: readonly StatementJson[], action: string, path: string): boolean {
  const applying = statements.filter((each) => appliesInIam(each, action, path));
  return applying.length > 0 && applying.every(({ Effect }) => Effect === "Allow");
}

const STATEMENT = fc
  .record({
    effect: fc.constantFrom(allow, allow, deny),
    actions: fc.constantFrom("*", "Get*", "GetObject PutObject", "DeleteObject", "ListBucket", "*Bucket*"),
    resources: fc.constantFrom("*", "docs*", "docs/*", "docs/a/*", "docs/a/x docs2/*", "*/x", "docs"),
    negations: fc.subarray<"Action" | "Resource">(["Action", "Resource"]),
  })
  .map(({ effect, actions, resources, negations }) => {
    const plain: object = effect(actions, resources);
    return negations.reduce((statement, field) => negated(field, statement), plain) as StatementJson;
  });
const STATEMENTS = fc.array(STATEMENT, { minLength: 1, maxLength: 3 });

test("the evaluator decides as IAM does, and a question about many objects never hides one", async () => {
  const property = fc.property(STATEMENTS, fc.constantFrom(...BUCKETS), (statements, bucket) => {
    for (const action of ON_BUCKETS)
      expect(may(statements, action, bucket)).toBe(allowsInIam(statements, action, bucket));
    for (const action of ON_OBJECTS) {
      const expected = NAMES.map((name) => allowsInIam(statements, action, `${bucket}/${name}`));
      expect(NAMES.map((name) => may(statements, action, bucket, name))).toEqual(expected);
      if (may(statements, action, bucket)) expect(expected).not.toContain(false);
      if (!may(statements, action, bucket, ANY_PREFIX)) expect(expected).not.toContain(true);
    }
  });
  await fc.assert(property, { seed: 1, numRuns: 300 });
});

test("a statement counts as covered only if the others apply wherever it does", async () => {
  const paths = BUCKETS.flatMap((bucket) => [bucket, ...NAMES.map((name) => `${bucket}/${name}`)]);
  const property = fc.property(STATEMENT, STATEMENTS, (statement, others) => {
    expect(isCovered(statement, [statement])).toBe(true);
    if (!isCovered(statement, others)) return;
    for (const action of [...ON_OBJECTS, ...ON_BUCKETS]) {
      const own = paths.filter((path) => appliesInIam(statement, action, path));
      expect(own.filter((path) => !others.some((each) => appliesInIam(each, action, path)))).toEqual([]);
    }
  });
  await fc.assert(property, { seed: 2, numRuns: 1_000 });
});

test("neither a version nor a key with .. gets around an exception", () => {
  expect(may([negated("Action", allow("GetObject", "*"))], "s3:GetObjectVersion", "docs", "a")).toBe(false);
  expect(may([ALL, negated("Action", deny("GetObject", "*"))], "s3:GetObjectVersion", "docs", "a")).toBe(false);
  expect(may([negated("Resource", allow("*", "docs/a/*"))], "s3:PutObject", "docs", "c/../a/x")).toBe(false);
  expect(may([ALL, negated("Resource", deny("*", "docs/a/*"))], "s3:PutObject", "docs", "a/../c/x")).toBe(false);
});

test("an Allow with NotAction grants no administration, and a Deny with it takes that away", () => {
  const allowing = { Effect: "Allow", NotAction: "iam:*", Resource: "*" };
  expect(may([allowing], "s3:PutObject", "docs", "a")).toBe(true);
  expect(may([allowing], "cask:Administer", "docs")).toBe(false);
  expect(concernsAdminAction(allowing, "prometheus")).toBe(false);
  expect(concernsAdminAction({ Effect: "Deny", NotAction: "s3:*" }, "prometheus")).toBe(true);
  expect(concernsAdminAction({ Effect: "Deny", NotAction: "admin:*" }, "prometheus")).toBe(false);
});

describe("a bucket policy", () => {
  const allButPrivate = forEverybody(negated("Resource", allow("GetObject", "docs/private/*")));

  test("publishes all but its exceptions, and has no prefixes that a node of 0.10 would publish", () => {
    const stored = settingsOfPolicy(allButPrivate, "docs");
    const sources = { key: [], anonymous: [], bucket: statementsOfPolicy(stored, "docs") };
    const isPublic = (scope: string) =>
      evaluate(sources, { action: "s3:GetObject", bucket: "docs", scope, file: {} }, {}).isAllowed;
    expect(isPublic("a")).toBe(true);
    expect(isPublic("private/a")).toBe(false);
    expect(stored).toEqual({ policy: allButPrivate, publicPrefixes: [] });
  });

  test("is refused if an exception is in another bucket", () => {
    expect(() => settingsOfPolicy(allButPrivate, "docs2")).toThrow("each NotResource must be in the bucket docs2");
  });

  test("is stored with a Deny that a node of 0.10 finds", () => {
    const escaped = forEverybody(negated("Action", deny("GetObject", "docs/*"))).replace("Deny", "\\u0044eny");
    expect(settingsOfPolicy(escaped, "docs").policy).toContain('"Deny"');
  });
});

test("a policy for MinIO is stored in IAM's spelling, and refused if two spellings name one field", () => {
  const usual = policy(negated("Resource", ALL));
  expect(fromMinio(usual.replaceAll(/"\w+":/g, (name) => name.toLowerCase()))).toBe(fromMinio(usual));
  expect(() => fromMinio(usual.replace('"Effect"', '"effect":"Deny","Effect"'))).toThrow("Effect twice");
});
