import { ANY_PREFIX, isBelow, type Scope } from "../../core/grants.ts";
import { type Action, groupOf, LISTS } from "./actions.ts";
import type { Pattern } from "./pattern.ts";

/** No name is longer, and no valid value of a condition. The limit bounds the time of a match. */
const TEXT_MAX_CHARS = 1_100;

/** What conditions can ask about a request. */
export interface ConditionValues {
  readonly isSecure?: boolean;
  readonly prefix?: string | undefined;
  readonly delimiter?: string | undefined;
  readonly acl?: string | undefined;
  readonly encryption?: string | undefined;
  readonly customerAlgorithm?: string | undefined;
  /** The request continues an upload in parts, whose headers were judged when it began. */
  readonly isContinued?: boolean;
}

export interface Condition {
  readonly fact: Exclude<keyof ConditionValues, "isContinued">;
  /** `absent` compares "true" or "false" with the values. */
  readonly test: "matches" | "differs" | "absent";
  readonly values: readonly Pattern[];
}

export interface Statement {
  /** Names it for operators. Clients never see it. */
  readonly label: string;
  readonly denies?: boolean;
  readonly actions: ReadonlySet<Action>;
  /** For `BUCKET` and `BUCKET/NAME`. */
  readonly resources: readonly Pattern[];
  readonly conditions?: readonly Condition[];
  /** The others say what IAM can't. This one allows only names below a prefix, and lists show only those. */
  readonly prefix?: string | undefined;
  /** It allows no change of the settings of these buckets. */
  readonly fixedBuckets?: readonly string[] | undefined;
  /** It allows only what replaces nothing. */
  readonly onlyAdds?: boolean;
  /** It allows only files whose own ACL is known, and is `public-read`, or is not `private`. */
  readonly fileAcl?: "public" | "not private";
}

export interface Question {
  readonly action: Action;
  /** Null if the request is not about a single one. */
  readonly bucket: string | null;
  readonly scope?: Scope;
  /** The handler replaces nothing unless it has asked again without this. */
  readonly isNew?: boolean | undefined;
  /** Rights for prefixes don't count. */
  readonly isWhole?: boolean;
  /** Whose Allow does not count: that of the bucket, or also that of `anonymous`. */
  readonly without?: "bucket" | "everybody" | undefined;
  /** The current version, if it was looked up. */
  readonly file?: { readonly acl?: string | undefined };
}

/** The statements that apply to a request. */
export interface Sources {
  readonly key: readonly Statement[];
  /** Of temporary credentials with a policy. It must allow the request as well as the key. */
  readonly session?: readonly Statement[] | undefined;
  readonly anonymous: readonly Statement[];
  readonly bucket: readonly Statement[];
}

export interface Decision {
  readonly isAllowed: boolean;
  /** Undefined if none applies. */
  readonly statement: Statement | undefined;
}

/** Decides each request of every API. Any Deny refuses; otherwise one Allow is needed. */
export function evaluate(sources: Sources, question: Question, facts: ConditionValues): Decision {
  const { key, session, anonymous, bucket } = sources;
  const denies = (each: Statement) => each.denies === true && applies(each, question, facts);
  const denial = key.find(denies) ?? session?.find(denies) ?? bucket.find(denies);
  if (denial) return { isAllowed: false, statement: denial };
  const allows = (each: Statement) => !each.denies && applies(each, question, facts);
  let statement = !session || session.some(allows) ? key.find(allows) : undefined;
  if (question.without !== "everybody") statement ??= anonymous.find(allows);
  if (question.without === undefined) statement ??= bucket.find(allows);
  return { isAllowed: statement !== undefined, statement };
}

function applies(statement: Statement, question: Question, facts: ConditionValues): boolean {
  if (!statement.actions.has(question.action)) return false;
  const { prefix, onlyAdds, fileAcl, conditions } = statement;
  const { scope, isNew, isWhole, file } = question;
  if (statement.fixedBuckets?.includes(question.bucket ?? "") && groupOf(question.action).right === "configure")
    return false;
  if (onlyAdds && !isNew) return false;
  if (prefix && (isWhole || (typeof scope === "string" && !isBelow(prefix, scope)))) return false;
  if (fileAcl && (!file || (fileAcl === "public" ? file.acl !== "public-read" : file.acl === "private"))) return false;
  if (!hasResource(statement, question)) return false;
  return conditions?.every((condition) => holds(condition, question, facts) ?? !statement.denies) ?? true;
}

function hasResource({ resources, denies, prefix, fileAcl }: Statement, { action, bucket, scope }: Question): boolean {
  // Only `*` matches what can't be a bucket.
  if (!bucket || bucket.includes("/") || bucket.length > TEXT_MAX_CHARS)
    return resources.some((each) => each.matches(""));
  if (groupOf(action).on !== "file") return resources.some((each) => each.matches(bucket));
  const folder = `${bucket}/`;
  if (typeof scope !== "string") {
    const isAnyEnough = (scope === ANY_PREFIX) !== Boolean(denies);
    return resources.some((each) =>
      isAnyEnough ? each.matchesSomeAfter(folder) : !prefix && each.matchesAllAfter(folder),
    );
  }
  if (!denies && !fileAcl && !isBelow("", scope)) return resources.some((each) => each.matchesAllAfter(folder));
  const path = (folder + scope).slice(0, TEXT_MAX_CHARS);
  return resources.some((each) => each.matches(path));
}

/** Returns undefined if another question about the request decides that. */
function holds(
  { fact, test, values }: Condition,
  { action, scope }: Question,
  facts: ConditionValues,
): boolean | undefined {
  if (fact === "isSecure") return values.some((each) => each.matches(String(facts.isSecure === true)));
  const isOfList = fact === "prefix" || fact === "delimiter";
  if (scope === ANY_PREFIX || (facts.isContinued && !isOfList)) return undefined;
  // A list without a prefix is the same as one with an empty prefix.
  const given = isOfList ? (LISTS.has(action) ? (facts[fact] ?? "") : undefined) : facts[fact];
  const text = test === "absent" ? String(!given) : given?.slice(0, TEXT_MAX_CHARS);
  return (text !== undefined && values.some((each) => each.matches(text))) !== (test === "differs");
}
