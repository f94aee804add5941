/** The conditional headers of requests that change an object. */
import { etagOf, type ObjectVersion } from "../../model/metadata/object-version.ts";
import { EXCLUDED_ETAGS_MAX_COUNT } from "../../model/metadata/protocol/replication-protocol.ts";
import type { Expected } from "../../model/objects/conditional-writes.ts";
import type { Objects } from "../../model/objects/objects.ts";
import { parseDate } from "../http/transfer/dates.ts";
import {
  type Conditions,
  hasWeakTag,
  meetsPreconditions,
  tagsIn,
  type Validators,
  wholeSeconds,
  withoutWeakMarks,
} from "../http/transfer/preconditions.ts";

interface Name {
  readonly bucket: string;
  readonly name: string;
}

/**
 * Turns the conditional headers of a write into `NewObject.expected`, or rejects with PRECONDITION_FAILED. ETags may
 * lack their quotes, as S3 clients send them. `more` is a further condition on an existing object.
 */
export async function expectedBy(
  objects: Objects,
  { bucket, name }: Name,
  conditions: Conditions,
  more?: (version: ObjectVersion) => boolean,
): Promise<Expected | undefined> {
  const { "if-match": match, "if-none-match": noneMatch, "if-unmodified-since": since } = conditions;
  // A client that waits before it sends the body gets a refusal now.
  const isAsking = conditions.expect !== undefined && (match ?? noneMatch ?? since) !== undefined;
  const simple = more ? null : simpleCondition(conditions);
  if (simple !== null && !isAsking) return simple;
  const isMet = (version: ObjectVersion | null) => {
    const validators = version && validatorsOf(version);
    return (
      meetsPreconditions(conditions, validators) &&
      !(noneMatch !== undefined && validators && hasWeakTag(noneMatch, validators)) &&
      (version === null || !more || more(version))
    );
  };
  const observed = await objects.observe(bucket, name, isMet);
  if (simple !== null) return simple;
  // A size or a time of modification is meant to identify one version, but a newer one can have the same.
  if (more) return observed;
  return {
    observed,
    isMet: (version) => isMet(version) && !mayBeModifiedSince(conditions, version),
    excludedEtags: excludedEtagsOf(conditions),
  };
}

/**
 * Applies `If-Unmodified-Since` to a change made during the request. A deletion counts as a modification. So does a
 * version from the very second of the date, which has no finer resolution: otherwise two racing writers could both win.
 */
function mayBeModifiedSince(conditions: Conditions, version: ObjectVersion | null): boolean {
  const { "if-match": match, "if-unmodified-since": since } = conditions;
  if (match !== undefined || since === undefined) return false;
  const modifiedMs = version === null ? Number.POSITIVE_INFINITY : wholeSeconds(validatorsOf(version));
  return modifiedMs >= parseDate(since); // false for an invalid date, which must be ignored
}

/** Returns the ETags in `If-None-Match`, if they are the only condition. */
function excludedEtagsOf(conditions: Conditions): string[] | undefined {
  const { "if-match": match, "if-none-match": noneMatch, "if-unmodified-since": since } = conditions;
  if (noneMatch === undefined || match !== undefined || since !== undefined) return undefined;
  const etags = tagsIn(withoutWeakMarks(noneMatch));
  return etags.includes("*") || etags.length > EXCLUDED_ETAGS_MAX_COUNT ? undefined : etags;
}

/** Checks the conditions once, for requests that change the object later or never. Rejects as `expectedBy` does. */
export async function checkNow(objects: Objects, name: Name, conditions: Conditions): Promise<void> {
  await expectedBy(objects, name, { ...conditions, expect: "100-continue" });
}

/** Returns null for conditions that only `expectedBy` can check. */
function simpleCondition({ "if-match": match, "if-none-match": noneMatch, "if-unmodified-since": since }: Conditions) {
  const [tag = "", ...others] = match === undefined ? [] : tagsIn(match);
  const isWord = tag === "absent" || tag === "present"; // `NewObject.expected` would take it for a condition
  if (tag !== "" && !isWord && others.length === 0 && noneMatch === undefined) return tag === "*" ? "present" : tag;
  if (match !== undefined || since !== undefined) return null;
  if (noneMatch === undefined) return undefined;
  return noneMatch === "*" ? "absent" : null;
}

export function validatorsOf(version: ObjectVersion): Validators {
  return { etag: etagOf(version), modifiedMs: version.details.modifiedMs };
}
