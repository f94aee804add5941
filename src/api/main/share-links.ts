/** Links that let anybody read one object or blob for some time. An access key signs them, so nothing is stored. */

import type { IncomingMessage } from "node:http";
import { type AccessKey, ANONYMOUS } from "../../core/access-key.ts";
import { CaskError, hasCode } from "../../core/errors.ts";
import { parseDuration } from "../../core/quantities.ts";
import type { Question } from "../../model/iam/policy/evaluate.ts";
import { damagedPolicy } from "../../model/iam/stored-keys.ts";
import { noteVerdict } from "../access/caller.ts";
import type { BaseContext } from "../serving/context.ts";

const LINK_MAX_DAYS = 365;

/** What a link gives access to. */
export interface LinkTarget {
  /** What the signing key must still be allowed whenever the link is used. */
  readonly question: Question;
  /** The text that the signature covers. It must differ for any two targets or ends. */
  signedText(until: string): string;
}

/** Returns when a new link ends, in seconds since 1970: after the parameter `for`, or with its access key. */
export function endOfLink({ clock }: BaseContext, key: AccessKey | null, query: URLSearchParams): number {
  const wantedMs = clock.wallMs() + 1_000 * secondsIn(query.get("for") ?? "7d", LINK_MAX_DAYS);
  return Math.floor(Math.min(wantedMs, key?.endsMs ?? wantedMs) / 1_000);
}

/** Whether a link decides about this request, which its own credentials have not admitted. */
export function reliesOnLink(query: URLSearchParams, refusal: unknown): boolean {
  const lacksPermission = hasCode(refusal, "UNAUTHORIZED") || hasCode(refusal, "FORBIDDEN");
  return lacksPermission && query.has("by") && query.has("until");
}

/** Throws FORBIDDEN unless the URL was signed for this target, by an access key that may still read it. */
export function checkLink(
  { access, clock }: BaseContext,
  req: IncomingMessage,
  query: URLSearchParams,
  { question, signedText }: LinkTarget,
): void {
  const key = access.keyOf(query.get("by") ?? "");
  const until = query.get("until") ?? "";
  const isSigned = key && key.name !== ANONYMOUS && access.verify(key, signedText(until), query.get("signature") ?? "");
  const caller = { ...access.callerOf(req), key } as const;
  const decision = isSigned ? access.decide(caller, question) : null;
  if (decision) noteVerdict(req, { ...decision, caller, ...question }, true);
  if (decision?.statement?.isUnknown) throw damagedPolicy();
  if (!decision?.isAllowed) {
    throw new CaskError("FORBIDDEN", "the link is incomplete, or its access key was removed: ask for a new link");
  }
  if (!(clock.wallMs() < 1_000 * Number(until)))
    throw new CaskError("FORBIDDEN", "the link has expired: ask for a new one");
}

/** Reads the parameter `for`. Throws BAD_REQUEST. */
export function secondsIn(text: string, maxDays: number): number {
  const seconds = Math.floor(parseDuration(text) / 1_000);
  if (seconds > 0 && seconds <= maxDays * 86_400) return seconds;
  throw new CaskError("BAD_REQUEST", `for: expected a time such as 30m, 12h or 7d, and at most ${maxDays}d`);
}
