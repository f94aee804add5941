import type { IncomingHttpHeaders } from "node:http";
import { CaskError } from "../../../core/errors.ts";
import { parseDate } from "./dates.ts";

export type Conditions = Pick<IncomingHttpHeaders, "if-match" | "if-none-match" | "if-unmodified-since" | "expect">;

/** An object or blob, as conditions see it. */
export interface Validators {
  /** The ETag without its quotes. */
  readonly etag: string;
  /** The modification time, or NaN for immutable content. */
  readonly modifiedMs: number;
}

/**
 * Evaluates the conditional headers of a download. Returns false if the client has the content already. Throws
 * PRECONDITION_FAILED if it wants another one. Dates after `nowMs` come from clock skew.
 */
export function needsContent(
  asked: Conditions & Pick<IncomingHttpHeaders, "if-modified-since">,
  validators: Validators,
  nowMs = Number.POSITIVE_INFINITY,
): boolean {
  if (!meetsPreconditions(asked, validators)) {
    throw new CaskError("PRECONDITION_FAILED", "the content does not meet the request's preconditions");
  }
  const { "if-none-match": noneMatch, "if-modified-since": since } = asked;
  if (noneMatch !== undefined) return !hasWeakTag(noneMatch, validators);
  if (since === undefined) return true;
  const sinceMs = parseDate(since);
  return !(wholeSeconds(validators) <= sinceMs && sinceMs <= nowMs);
}

/** `If-Match` decides, or else `If-Unmodified-Since`. */
export function meetsPreconditions(
  { "if-match": match, "if-unmodified-since": since }: Conditions,
  validators: Validators | null,
): boolean {
  if (match === undefined) return validators === null || !isNewer(validators, since);
  return validators !== null && hasTag(match, validators);
}

function isNewer(validators: Validators, since: string | undefined): boolean {
  return since !== undefined && wholeSeconds(validators) > parseDate(since);
}

/** Returns the modification time at the resolution of HTTP dates. */
export function wholeSeconds({ modifiedMs }: Validators): number {
  return Math.floor(modifiedMs / 1_000) * 1_000;
}

function hasTag(header: string, { etag }: Validators): boolean {
  return tagsIn(header).some((tag) => tag === "*" || tag === etag);
}

/** A proxy that compresses marks the tag with `W/`: the content is the same, but not the bytes. */
export function hasWeakTag(header: string, validators: Validators): boolean {
  return hasTag(withoutWeakMarks(header), validators);
}

export function withoutWeakMarks(header: string): string {
  return header.replaceAll(/(^|,)\s*W\//g, "$1");
}

export function tagsIn(header: string): string[] {
  return header.split(",").map((tag) => tag.trim().replace(/^"(.*)"$/, "$1"));
}
