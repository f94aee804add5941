/** The statements of a stored bucket policy as JSON, for code that edits the policy. */
import { isDeepStrictEqual } from "node:util";
import { Pattern } from "./pattern.ts";

type Texts = string | readonly string[] | null | undefined;

export interface StatementJson {
  readonly Sid?: unknown;
  readonly Effect: string;
  readonly Action?: Texts;
  readonly NotAction?: Texts;
  readonly Resource?: Texts;
  readonly NotResource?: Texts;
  readonly Condition?: unknown;
}

export function statementsIn(policy: string | null): StatementJson[] {
  return [JSON.parse(policy ?? "{}").Statement ?? []].flat();
}

export function denialsIn(policy: string | null): StatementJson[] {
  return statementsIn(policy).filter(({ Effect }) => Effect === "Deny");
}

/**
 * Whether other statements certainly have the effect of this one. It compares single actions, because clients merge the
 * statements of a policy when they change it.
 */
export function isCovered(statement: StatementJson, others: readonly StatementJson[]): boolean {
  const { Effect, Action, NotAction, Condition } = statement;
  const fitting = others
    .filter((each) => each.Effect === Effect && coversResources(each, statement))
    .filter(
      (each) => each.Condition === undefined || isDeepStrictEqual(normalized(each.Condition), normalized(Condition)),
    );
  const actions = fitting.flatMap((each) => listed(each.Action));
  if (listed(NotAction).length === 0) return includesAll(actions, Action);
  return includesAll(actions, "s3:*") || fitting.some((each) => exceptsNoMore(each.NotAction, NotAction));
}

function coversResources(wide: StatementJson, narrow: StatementJson): boolean {
  if (listed(narrow.NotResource).length > 0) return exceptsNoMore(wide.NotResource, narrow.NotResource);
  return includesAll(wide.Resource, narrow.Resource);
}

function exceptsNoMore(exceptions: Texts, others: Texts): boolean {
  return listed(exceptions).length > 0 && includesAll(others, exceptions);
}

/**
 * Whether a statement is about one of MinIO's `admin:` actions, which the evaluator skips. A Deny with `NotAction` is
 * about all that it does not name. An Allow with it is not, because only a name grants administration.
 */
export function concernsAdminAction({ Effect, Action, NotAction }: StatementJson, action: string): boolean {
  const matches = (name: string) => Pattern.read(name.toLowerCase()).matches(`admin:${action}`);
  if (listed(NotAction).length === 0) return listed(Action).some(matches);
  return Effect === "Deny" && !listed(NotAction).some(matches);
}

/** The values of a field, which may be absent, a single text or a list. */
export function listed(texts: Texts): string[] {
  return [texts ?? []].flat();
}

/** A condition's values are a set, which may be written as one value or as a list in any order. */
function normalized(value: unknown): unknown {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return new Set([value].flat().map(String));
  return new Map(Object.entries(value).map(([name, each]) => [name, normalized(each)]));
}

function includesAll(patterns: Texts, wanted: Texts): boolean {
  const all = new Set(listed(patterns));
  const prefixes = [...all].filter((each) => /^[^$]*\*$/.test(each)).map((each) => each.slice(0, -1));
  return listed(wanted).every((each) => all.has(each) || prefixes.some((prefix) => each.startsWith(prefix)));
}
