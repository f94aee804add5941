import type { IncomingMessage } from "node:http";
import type { AccessKey } from "../core/access-key.ts";
import { ANY_PREFIX } from "../core/grants.ts";
import type { Action } from "../iam/policy/actions.ts";
import type { ConditionValues, Decision, Question, Statement } from "../iam/policy/evaluate.ts";

/** Temporary credentials. */
export interface Session {
  /** Their access key id. */
  readonly id: string;
  readonly token: string;
  /** Undefined without a session policy. */
  readonly statements: readonly Statement[] | undefined;
}

/** Who sends a request, and how. */
export interface Caller {
  /** For temporary credentials, their parent. Null for unknown credentials, or if the node has no access keys. */
  readonly key: AccessKey | null;
  readonly session?: Session | undefined;
  readonly facts: ConditionValues;
}

export function withConditions({ key, session, facts }: Caller, more: ConditionValues): Caller {
  return { key, session, facts: { ...facts, ...more } };
}

/** Why a request was admitted or refused. */
export interface Verdict extends Decision, Pick<Question, "bucket" | "scope"> {
  readonly caller: Caller;
  readonly action: Action;
}

const VERDICT = Symbol("verdict");

type Judged = Pick<IncomingMessage, "headers"> & { [VERDICT]?: Verdict };

/** Returns the last refusal of a request, or else its first admission that is not for just any prefix. Undefined if the evaluator was not asked. */
export function verdictOf(req: Judged): Verdict | undefined {
  return req[VERDICT];
}

/** `isFinal`: the request is admitted in spite of an earlier refusal. */
export function noteVerdict(req: Judged, verdict: Verdict, isFinal = false): void {
  if (isFinal || !verdict.isAllowed || !req[VERDICT] || (req[VERDICT].isAllowed && req[VERDICT].scope === ANY_PREFIX))
    req[VERDICT] = verdict;
}

/** For operators. */
export function reasonOf({ isAllowed, statement }: Decision): string {
  if (statement) return `${isAllowed ? "allowed" : "denied"} by ${statement.label}`;
  return isAllowed ? "allowed, because the node has no access keys" : "no statement allows it";
}
