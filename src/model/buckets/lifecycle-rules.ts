/** Lifecycle rules, and the pure functions that evaluate them. */

import { DAY_MS } from "../../core/limits.ts";
import type {
  DeleteMarker,
  MetadataRow,
  MultipartUpload,
  ObjectDetails,
  ObjectVersion,
  Version,
} from "../metadata/object-version.ts";

export const RULES_MAX_COUNT = 1_000;

/** The longest period in a lifecycle rule: a thousand years. */
export const DAYS_MAX_COUNT = 365_250;

export interface RuleFilter {
  readonly prefix?: string | undefined;
  readonly tags?: readonly (readonly [key: string, value: string])[] | undefined;
  readonly aboveBytes?: number | undefined;
  readonly belowBytes?: number | undefined;
}

export interface LifecycleRule extends RuleFilter {
  readonly id: string;
  readonly isEnabled: boolean;
  /** Where the client wrote the filter: in the rule itself, in `Filter`, or in `And` there. */
  readonly form: "rule" | "filter" | "and";
  /** The current version expires after so many days, or at a time. */
  readonly days?: number | undefined;
  readonly dateMs?: number | undefined;
  /** S3's `ExpiredObjectDeleteMarker`: removes a delete marker that is its object's only version. */
  readonly endsMarkers?: boolean | undefined;
  /**
   * Versions are deleted this many days after becoming noncurrent, except for the newest `oldKeptCount`. 0: at once.
   */
  readonly oldDays?: number | undefined;
  readonly oldKeptCount?: number | undefined;
  /** Incomplete multipart uploads are aborted this many days after they began. */
  readonly uploadDays?: number | undefined;
}

export interface Lifecycle {
  readonly rules: readonly LifecycleRule[];
  /** The minimum object size for transitions. It has no effect, but clients read it back. */
  readonly minimumSize?: string | undefined;
}

/** When the rule with this id takes effect. */
export interface Due {
  readonly atMs: number;
  readonly id: string;
}

/** What the filter of a rule examines. */
interface Subject extends Pick<ObjectVersion, "name" | "sizeBytes"> {
  readonly details: Pick<ObjectDetails, "tags">;
}

/** A delete marker counts as empty. An upload that has no size yet is below every limit. */
function subjectOf(row: MetadataRow): Subject {
  if (row.kind === "object") return row;
  if (row.kind === "deleteMarker") return { name: row.name, sizeBytes: 0, details: {} };
  return { name: row.name, sizeBytes: Number.NEGATIVE_INFINITY, details: row.details };
}

/** When an object's current version expires. */
export function expiryByRules(
  rules: readonly LifecycleRule[],
  object: Pick<ObjectVersion, "name" | "sizeBytes" | "details">,
): Due | null {
  return dueForCurrent(rules, object, object.details.modifiedMs);
}

/** Like `expiryByRules`, for a version that need not be stored. */
export function dueForCurrent(rules: readonly LifecycleRule[], subject: Subject, modifiedMs: number): Due | null {
  return earliest(rules, subject, ({ days, dateMs }) => dateMs ?? daysAfter(modifiedMs, days));
}

/** When a version that is noncurrent since `sinceMs` is deleted. `newerCount`: the noncurrent versions after it. */
export function endOfNoncurrent(
  rules: readonly LifecycleRule[],
  version: Version,
  sinceMs: number,
  newerCount: number,
) {
  return dueForNoncurrent(rules, subjectOf(version), sinceMs, newerCount);
}

/** Like `endOfNoncurrent`, for a version that need not be stored. */
export function dueForNoncurrent(
  rules: readonly LifecycleRule[],
  subject: Subject,
  sinceMs: number,
  newerCount: number,
) {
  return earliest(rules, subject, ({ oldDays, oldKeptCount = 0 }) => {
    if (newerCount < oldKeptCount) return undefined;
    return oldDays === 0 ? sinceMs : daysAfter(sinceMs, oldDays);
  });
}

/** Whether a rule that selects by tags may delete this version by a time, as the current or as a noncurrent one. */
export function mayBeDueByTags(rules: readonly LifecycleRule[], version: ObjectVersion, atMs: number): boolean {
  const byTags = rules.filter(({ tags = [] }) => tags.length > 0);
  const asCurrent = expiryByRules(byTags, version);
  const asNoncurrent = dueForNoncurrent(byTags, version, version.publication.atMs, Number.POSITIVE_INFINITY);
  return [asCurrent, asNoncurrent].some((due) => due !== null && due.atMs <= atMs);
}

/** When a delete marker that is its object's only version is removed. As in S3, a rule with `days` removes it too. */
export function endOfMarker(rules: readonly LifecycleRule[], marker: DeleteMarker): Due | null {
  return earliest(rules, subjectOf(marker), ({ endsMarkers, days }) =>
    endsMarkers ? 0 : daysAfter(marker.publication.clockReadingsMs.at(-1) ?? 0, days),
  );
}

export function endOfUpload(rules: readonly LifecycleRule[], upload: MultipartUpload | ObjectVersion): Due | null {
  return earliest(rules, subjectOf(upload), ({ uploadDays }) => daysAfter(upload.details.modifiedMs, uploadDays));
}

/** The time to live that clients of `/files/` see. It may come from the only rule, if that lets all objects expire. */
export function effectiveTtl(settings: { ttlSeconds: number | null; lifecycle?: Lifecycle | undefined }) {
  const [rule, ...others] = settings.lifecycle?.rules ?? [];
  const coversAllObjects = rule !== undefined && isForAllObjects(rule);
  return (
    settings.ttlSeconds ?? (coversAllObjects && others.length === 0 && rule.days ? (rule.days * DAY_MS) / 1_000 : null)
  );
}

export function isForAllObjects({ isEnabled, prefix, tags, aboveBytes, belowBytes }: LifecycleRule): boolean {
  return isEnabled && !prefix && !tags?.length && (aboveBytes ?? belowBytes) === undefined;
}

function earliest(
  rules: readonly LifecycleRule[],
  subject: Subject,
  timeOf: (rule: LifecycleRule) => number | undefined,
): Due | null {
  let due: Due | null = null;
  for (const rule of rules) {
    const atMs = rule.isEnabled && matches(rule, subject) ? timeOf(rule) : undefined;
    if (atMs !== undefined && (due === null || atMs < due.atMs)) due = { atMs, id: rule.id };
  }
  return due;
}

function matches(
  { prefix = "", tags = [], aboveBytes, belowBytes }: RuleFilter,
  { name, sizeBytes, details }: Subject,
) {
  const isInRange =
    (aboveBytes === undefined || sizeBytes > aboveBytes) && (belowBytes === undefined || sizeBytes < belowBytes);
  return name.startsWith(prefix) && isInRange && tags.every(([key, value]) => details.tags?.[key] === value);
}

/** Returns the time so many days later, rounded up to midnight in UTC, as in S3. */
function daysAfter(ms: number, days: number | undefined): number | undefined {
  return days === undefined ? undefined : (Math.ceil(ms / DAY_MS) + days) * DAY_MS;
}
