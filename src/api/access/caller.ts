import type { IncomingMessage } from "node:http";
import type { AccessKey } from "../../core/access-key.ts";
import { ANY_PREFIX } from "../../core/grants.ts";
import type { Action } from "../../model/iam/policy/actions.ts";
import type { ConditionValues, Decision, Question, Statement } from "../../model/iam/policy/evaluate.ts";

/** Temporary credentials issued by STS. */
export interface Session {
  /** The temporary access key id. */
  readonly id: string;
  readonly token: string;
  /** The statements of the session policy, if there is one. */
  readonly statements: readonly Statement[] | undefined;
}

/** The principal of a request, and the values that policy conditions test. */
export interface Caller {
  /** The access key, or the parent of temporary credentials. Null if it is unknown, or if none are configured. */
  readonly key: AccessKey | null;
  readonly session?: Session | undefined;
  readonly conditionValues: ConditionValues;
}

export function withConditions({ key, session, conditionValues }: Caller, more: ConditionValues): Caller {
  return { key, session, conditionValues: { ...conditionValues, ...more } };
}

/** Why a request was admitted or refused. */
export interface Verdict extends Decision, Pick<Question, "bucket" | "scope"> {
  readonly caller: Caller;
  readonly action: Action;
}

const VERDICT = Symbol("verdict");

type Judged = Pick<IncomingMessage, "headers"> & { [VERDICT]?: Verdict };

/**
 * Returns the request's last denial, or else its first admission other than for ANY_PREFIX. Undefined if no policy was
 * evaluated.
 */
export function verdictOf(req: Judged): Verdict | undefined {
  return req[VERDICT];
}

/** Records a decision for `verdictOf`. With `isFinal`, it replaces an earlier refusal. */
export function noteVerdict(req: Judged, verdict: Verdict, isFinal = false): void {
  if (isFinal || !verdict.isAllowed || !req[VERDICT] || (req[VERDICT].isAllowed && req[VERDICT].scope === ANY_PREFIX))
    req[VERDICT] = verdict;
}

/** Explains a decision to operators. Clients must not see it, because it names policy statements. */
export function reasonOf({ isAllowed, statement }: Decision): string {
  if (statement) return `${isAllowed ? "allowed" : "denied"} by ${statement.label}`;
  return isAllowed ? "allowed, because the node has no access keys" : "no statement allows it";
}
