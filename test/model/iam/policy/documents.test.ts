import * as fc from "fast-check";
import { settingsOfPolicy, statementsOfPolicy } from "../../../../src/model/iam/policy/bucket-policy.ts";
import { COST_MAX, readPolicy } from "../../../../src/model/iam/policy/document.ts";
import { type ConditionValues, evaluate } from "../../../../src/model/iam/policy/evaluate.ts";
import { Pattern } from "../../../../src/model/iam/policy/pattern.ts";
import { allow, deny, forEverybody, negated, policy } from "../../../support/access/policies.ts";

const ALL = allow("*", "*");
const variable = (name: string) => `\${${name}}`;

test("a pattern matches what the same regular expression does", async () => {
  const textOf = (...units: string[]) =>
    fc.string({ unit: fc.constantFrom("a", "á", "😀", "b".repeat(15), ...units), maxLength: 7 });
  const agrees = (pattern: string, random: string) => {
    const expression = new RegExp(`^${pattern.replaceAll("*", ".*").replaceAll("?", ".")}$`, "u");
    const fitting = pattern.replaceAll("*", random).replaceAll("?", "😀");
    return [random, fitting, `${fitting}a`].every(
      (text) => Pattern.read(pattern).matches(text) === expression.test(text),
    );
  };
  await fc.assert(fc.property(textOf("*", "?"), textOf(), agrees), { seed: 1, numRuns: 3_000 });
  expect(["a*", "ab"].map((text) => Pattern.read(`a${variable("*")}`).matches(text))).toEqual([true, false]);
});

test.each([
  ["no statements", policy()],
  ["NotAction", policy({ ...ALL, NotAction: "s3:GetObject" })],
  ["NotResource", policy({ ...ALL, NotResource: "*" })],
  ["Action: expected", policy({ ...ALL, Action: undefined, NotAction: [] })],
  ["DeleteObjekt", policy(negated("Action", allow("DeleteObjekt", "*")))],
  ["at most 64 patterns", policy(...Array(COST_MAX + 1).fill(negated("Resource", allow("*", "*a"))))],
  ["Principal", policy({ ...ALL, Principal: { AWS: "ann" } })],
  ["Effect", policy({ ...ALL, Effect: "deny" })],
  ["DeleteObjects", policy(deny("DeleteObjects", "*"))],
  ...["s4:GetObject", "sts:AssumeRole"].map((Action) => [Action, policy({ ...deny("*", "*"), Action })]),
  ["docs/*", policy({ ...ALL, Resource: "docs/*" })],
  ["aws:username", policy(allow("*", `docs/${variable("aws:username")}`))],
  ["10.0.0.0/33", policy(allow("*", "*", { IpAddress: { "aws:SourceIp": "10.0.0.0/33" } }))],
  ["s3:max-keys", policy(allow("*", "*", { StringEquals: { "s3:max-keys": "1" } }))],
  ["s3:prefix", policy(allow("*", "*", { StringNotLike: { "s3:prefix": [] } }))],
  ["true or false", policy(deny("*", "*", { Bool: { "aws:SecureTransport": "no" } }))],
  ["twice", policy(ALL).replace('"Effect"', '"Effect":"Deny","Effect"')],
  ["patterns", policy(...Array(COST_MAX + 1).fill(allow("*", "*a")))],
  ["bytes", policy(ALL).padEnd(20_481)],
])("a refused policy names %s", (named, text) => {
  expect(() => readPolicy(text, "p")).toThrow(named);
});

test.each<[object, ConditionValues, boolean]>([
  [{ StringEquals: { "s3:prefix": "a*" } }, { prefix: "ab" }, false],
  [{ StringLike: { "s3:prefix": ["b", "a*"] } }, { prefix: "ab" }, true],
  [{ StringEquals: { "s3:prefix": "", "s3:delimiter": "/" } }, { delimiter: "/" }, true],
  [{ StringEquals: { "s3:prefix": "", "s3:delimiter": "/" } }, {}, false],
  [{ StringNotLike: { "s3:prefix": ["b", "a*"] } }, { prefix: "ab" }, false],
  [{ StringNotEquals: { "s3:x-amz-acl": "private" } }, {}, true],
  [{ StringLike: { "s3:x-amz-acl": "*" } }, {}, false],
  [{ Null: { "s3:x-amz-server-side-encryption": true } }, { encryption: "AES256" }, false],
  [{ Bool: { "aws:SecureTransport": false } }, {}, true],
  [{ Bool: { "aws:SecureTransport": "false" } }, { isSecure: true }, false],
])("the condition %j holds for %j: %s", (condition, context, holds) => {
  for (const action of ["s3:ListBucket", "s3:ListenBucketNotification"] as const) {
    const may = (...statements: object[]) =>
      evaluate(
        { key: readPolicy(policy(...statements), "p"), anonymous: [], bucket: [] },
        { action, bucket: "docs" },
        context,
      ).isAllowed;
    expect([may(allow("*", "*", condition)), may(ALL, deny("*", "*", condition))]).toEqual([holds, !holds]);
  }
});

test("older releases find public prefixes only in a policy that they enforce", () => {
  const stored = (...more: object[]) =>
    settingsOfPolicy(forEverybody(allow("GetObject", "docs/a/*"), ...more), "docs").publicPrefixes;
  expect([stored(), stored(deny("GetObject", "docs/a/b")), stored(allow("GetObject", "docs/*.jpg"))]).toEqual([
    ["a/"],
    [],
    [],
  ]);
});

test("a stored policy that can't be read keeps its public prefixes, or denies all if it has a Deny", () => {
  const effects = (text: string, publicPrefixes: string[]) =>
    statementsOfPolicy({ policy: text, publicPrefixes }, "docs").map(({ denies, resources }) => [
      denies,
      resources[0]?.head,
    ]);
  expect(effects("{", ["a/"])).toEqual([[undefined, "docs/a/"]]);
  expect(effects(forEverybody(deny("Newer", "docs")), [])).toEqual([[true, ""]]);
});
