import { LRUCache } from "lru-cache";
import { CaskError, messageOf } from "../../../core/errors.ts";
import { ACTIONS, type Action, groupOf } from "./actions.ts";
import { denyAll, readPolicy } from "./document.ts";
import type { Statement } from "./evaluate.ts";
import { Pattern } from "./pattern.ts";

/** A download can name the current version by its id. Noncurrent versions are never public. */
const DOWNLOADS = new Set<Action>(["s3:GetObject", "s3:GetObjectVersion"]);

/** The object ACL `private` overrides a public Allow of these actions. */
export const PUBLIC_READS: ReadonlySet<Action> = new Set([...DOWNLOADS, "s3:GetObjectTagging"]);

const PLAIN = /^s3:(GetObject(Version)?(Attributes)?|ListBucket|GetBucketLocation)$/;
const FOR_EVERYBODY = new Set<Action>([
  ...ACTIONS.filter((action) => PLAIN.test(action)),
  "s3:PutObject",
  "s3:DeleteObject",
  "s3:AbortMultipartUpload",
  "s3:ListMultipartUploadParts",
  "s3:ListBucketMultipartUploads",
  "s3:GetObjectTagging",
  "s3:PutObjectTagging",
  "s3:DeleteObjectTagging",
]);

/**
 * A bucket policy as it is stored. Its two prefix lists are for releases before 0.4, and only a *plain* policy, which
 * just makes prefixes public, has them.
 */
export interface StoredPolicy {
  readonly policy: string | null;
  readonly publicPrefixes: readonly string[];
  readonly publicLists?: readonly string[] | undefined;
}

/** Parses a bucket policy. Throws BAD_REQUEST if it is invalid or unsupported. */
export function readBucketPolicy(text: string, bucket: string): Statement[] {
  const ofBucket = (statement: Statement, named: readonly string[]) => {
    const { denies, exceptions } = statement;
    const resources = exceptions ? [Pattern.exact(bucket), Pattern.prefix(`${bucket}/`)] : statement.resources;
    const isForObjects = (resource: Pattern) => resource.matchesSomeAfter(`${bucket}/`);
    const isForBucket = (resource: Pattern) => resource.matches(bucket);
    if (!(exceptions ?? resources).every((each) => isForObjects(each) || isForBucket(each)))
      throw new Error(`each ${exceptions ? "NotResource" : "Resource"} must be in the bucket ${bucket}`);
    const fits = (action: Action) => resources.some(groupOf(action).on === "file" ? isForObjects : isForBucket);
    // In an Allow, a wildcard such as `s3:*` stands for what everybody can be allowed.
    const isMeant = (action: Action) => denies || named.includes(action) || (FOR_EVERYBODY.has(action) && fits(action));
    const actions = new Set([...statement.actions].filter(isMeant));
    const other = [...actions].find((action) => !denies && !FOR_EVERYBODY.has(action));
    if (other) throw new Error(`everybody can only read, write and list objects and their tags, not ${other}`);
    if (![...actions].some(fits)) throw new Error("it has no known action that applies to its resources");
    const unfit = [...actions].find((action) => !denies && !fits(action));
    if (unfit) throw new Error(`${unfit} applies to none of its resources`);
    return { ...statement, actions, resources };
  };
  const statements = readPolicy(text, `the policy of the bucket ${bucket}`, { ofBucket });
  const allowing = (action: Action) => statements.find(({ denies, actions }) => !denies && actions.has(action));
  const ofVersions = !allowing("s3:GetObject") && allowing("s3:GetObjectVersion");
  if (!ofVersions) return statements;
  throw new CaskError(
    "BAD_REQUEST",
    `${ofVersions.label}: noncurrent versions are never public, and s3:GetObject is missing`,
  );
}

/** Returns what is stored for a policy. Throws BAD_REQUEST. */
export function settingsOfPolicy(text: string, bucket: string): StoredPolicy {
  const statements = readBucketPolicy(text, bucket);
  // A node that can't read the policy finds a Deny only by its plain spelling, without JSON's escapes.
  const hidesDeny = statements.some(({ denies }) => denies) && !text.includes('"Deny"');
  const policy = hidesDeny ? JSON.stringify(JSON.parse(text)) : text;
  if (!statements.every((each) => isPlain(each, bucket))) return { policy, publicPrefixes: [], publicLists: undefined };
  const having = (action: Action) => statements.filter(({ actions }) => actions.has(action));
  const objects = having("s3:GetObject").flatMap(({ resources }) => resources.filter(({ isPrefix }) => isPrefix));
  const lists = having("s3:ListBucket").flatMap((statement) => listedBy(statement) ?? [""]);
  const publicPrefixes = objects.map(({ head }) => head.slice(bucket.length + 1));
  return { policy, publicPrefixes, publicLists: lists.length > 0 ? lists : undefined };
}

function hasPrefixes({ publicPrefixes, publicLists = [] }: StoredPolicy): boolean {
  return publicPrefixes.length + publicLists.length > 0;
}

function isPlain(statement: Statement, bucket: string): boolean {
  const { denies, actions, resources, exceptions, conditions = [] } = statement;
  if (denies || exceptions || (conditions.length > 0 && !listedBy(statement))) return false;
  const isSimple = ({ head, isPrefix, isExact }: Pattern) =>
    isPrefix ? head.startsWith(bucket) : isExact && head === bucket;
  return resources.every(isSimple) && [...actions].every((action) => PLAIN.test(action));
}

/** Returns the prefixes that a statement makes listable. StringEquals and StringLike reveal the same object keys. */
function listedBy({ actions, isLiteral, conditions: [condition, ...more] = [] }: Statement): string[] | null {
  if (isLiteral || [...actions].join() !== "s3:ListBucket" || more.length > 0) return null;
  if (condition?.conditionKey !== "prefix" || condition.test !== "matches") return null;
  return condition.values.every(({ cost }) => cost === 0) ? condition.values.map(({ head }) => head) : null;
}

/**
 * Caches parsed policies. Settings are read again after a change of any record, which must not mean parsing every
 * policy again.
 */
const parsed = new LRUCache<string, readonly Statement[]>({
  maxSize: 2 ** 21,
  sizeCalculation: (_, key) => key.length,
});

function readStored(policy: string | null, bucket: string): readonly Statement[] {
  if (policy === null) return [];
  const key = `${bucket}/${policy}`;
  const statements = parsed.get(key) ?? parseStored(policy, bucket);
  parsed.set(key, statements);
  return statements;
}

/** Another version of cask may have accepted a text that this one refuses. It grants nothing, and a Deny denies all. */
function parseStored(policy: string, bucket: string): Statement[] {
  try {
    return readBucketPolicy(policy, bucket);
  } catch (error) {
    return policy.includes('"Deny"')
      ? [denyAll(`the policy of ${bucket}, which can't be read (${messageOf(error)})`)]
      : [];
  }
}

/** Compiles the policy of a bucket. */
export function statementsOfPolicy(stored: StoredPolicy, bucket: string): Statement[] {
  const statements = readStored(stored.policy, bucket);
  // An old release granted only the prefixes, whatever else the text says.
  const isOutdated =
    hasPrefixes(stored) && statements.some(({ actions }) => [...actions].some((each) => !PLAIN.test(each)));
  if (statements.length > 0 && !isOutdated)
    return statements.flatMap((each) => (each.denies ? each : forEverybody(each)));
  const label = `the policy of the bucket ${bucket}`;
  const list: Statement = { label, actions: new Set(["s3:ListBucket"]), resources: [Pattern.exact(bucket)] };
  return [
    ...stored.publicPrefixes.map((prefix) => downloads(label, `${bucket}/${prefix}`, "not private")),
    ...(stored.publicLists ?? []).map((prefix) => ({ ...list, prefix })),
  ];
}

function forEverybody(statement: Statement): Statement[] {
  const listed = listedBy(statement);
  if (listed) return listed.map((prefix) => ({ ...statement, conditions: [], prefix }));
  const { actions } = statement;
  const reads = [...PUBLIC_READS].filter((action) => actions.has(DOWNLOADS.has(action) ? "s3:GetObject" : action));
  const others = [...actions].filter((action) => !action.startsWith("s3:GetObject"));
  return [
    { ...statement, actions: new Set(reads), objectAcl: "not private" },
    { ...statement, actions: new Set(others) },
  ];
}

const PUBLIC_OBJECT = downloads("the ACL of the object", "", "public");
const PUBLIC_BUCKET = downloads("the ACL of the bucket", "", "not private");

/** Compiles a bucket ACL, and the statement that honours object ACLs. */
export function statementsOfAcl(acl: string): Statement[] {
  return acl === "public-read" ? [PUBLIC_OBJECT, PUBLIC_BUCKET] : [PUBLIC_OBJECT];
}

function downloads(label: string, path: string, objectAcl: "public" | "not private"): Statement {
  return { label, actions: DOWNLOADS, resources: [Pattern.prefix(path)], objectAcl };
}
