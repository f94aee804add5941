/** The statements of a stored bucket policy as JSON, for code that edits the policy. */
import { isDeepStrictEqual } from "node:util";

export interface StatementJson {
  readonly Sid?: unknown;
  readonly Effect: string;
  readonly Action: string | readonly string[];
  readonly Resource: string | readonly string[];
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
export function isCovered({ Effect, Action, Resource, Condition }: StatementJson, others: readonly StatementJson[]) {
  const actions = others
    .filter((each) => each.Effect === Effect && includesAll(each.Resource, Resource))
    .filter(
      (each) => each.Condition === undefined || isDeepStrictEqual(normalized(each.Condition), normalized(Condition)),
    )
    .flatMap((each) => each.Action);
  return includesAll(actions, Action);
}

/** A condition's values are a set, which may be written as one value or as a list in any order. */
function normalized(value: unknown): unknown {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return new Set([value].flat().map(String));
  return new Map(Object.entries(value).map(([name, each]) => [name, normalized(each)]));
}

function includesAll(patterns: string | readonly string[], wanted: string | readonly string[]): boolean {
  const all = new Set([patterns].flat());
  const prefixes = [...all].filter((each) => /^[^$]*\*$/.test(each)).map((each) => each.slice(0, -1));
  return [wanted].flat().every((each) => all.has(each) || prefixes.some((prefix) => each?.startsWith(prefix)));
}
