/** What happened, by the true time. No node's clock has a part in it. */
import type { Key } from "../../../../src/core/key.ts";

export const MINUTE_MS = 60_000;
export const HOUR_MS = 60 * MINUTE_MS;
export const DAY_MS = 24 * HOUR_MS;
export const YEAR_MS = 365 * DAY_MS;

/** Nothing is promised about times that differ by less. */
export const MARGIN_MS = MINUTE_MS;

export const BUCKETS = ["plain", "versioned", "locked"] as const;
export type Bucket = (typeof BUCKETS)[number];

/** The default retention of the bucket `locked`. */
export const RETENTION_DAYS = 3;

/** A promise is broken. */
export class Breach extends Error {}

export interface Version {
  readonly id: string;
  /** The ETag. Null: a delete marker. */
  readonly value: string | null;
  readonly key: Key | undefined;
  readonly expiresMs: number | null;
  lockedUntilMs: number;
  isHeld: boolean;
  /** When it was destroyed, or replaced in a bucket without versioning. */
  ended?: Moment;
  /** It may have been destroyed by a request whose outcome is unknown. */
  isInDoubt?: boolean;
}

export interface Moment {
  readonly atMs: number;
  /** A clock was wrong, so the cluster may not know this time. */
  readonly isBlurred: boolean;
}

interface Change extends Moment {
  readonly version: Version | undefined;
}

/** One name: its versions, and what it showed when. */
export class Name {
  readonly bucket: Bucket;
  readonly name: string;
  /** The oldest first, with those that have ended. */
  versions: Version[] = [];
  /** False after a change whose outcome is unknown. Only its locks are judged then. */
  isJudged = true;
  private readonly changes: Change[] = [];

  constructor(bucket: Bucket, name: string) {
    this.bucket = bucket;
    this.name = name;
  }

  toString(): string {
    return `${this.bucket}/${this.name}`;
  }

  /** Only these names get files that expire. A worker adds their delete markers, so no client destroys their versions. */
  get isBrief(): boolean {
    return this.name.startsWith("brief");
  }

  get live(): Version[] {
    return this.versions.filter(({ ended }) => !ended);
  }

  add(version: Version, moment: Moment): void {
    if (this.bucket === "plain") for (const each of this.live) each.ended = moment;
    this.versions.push(version);
    this.changes.push({ ...moment, version });
  }

  /** Notes that versions have ended or returned. An older one may be current now, whose time may be blurred. */
  rearranged({ atMs, isBlurred }: Moment): void {
    this.changes.push({ atMs, isBlurred: isBlurred || !this.isClearSince(0), version: this.live.at(-1) });
  }

  valueAt(atMs: number): string | null {
    const version = this.changes.findLast((change) => change.atMs <= atMs)?.version;
    return version && (version.expiresMs ?? Number.POSITIVE_INFINITY) > atMs ? version.value : null;
  }

  hadShown(value: string, untilMs: number): boolean {
    return this.changes.some(({ atMs, version }) => atMs <= untilMs && version?.value === value);
  }

  /** Whether it has shown one version all the time. Another upload of the same content is a change. */
  isUnchanged(sinceMs: number, nowMs: number): boolean {
    const then = this.changes.findLast(({ atMs }) => atMs <= sinceMs)?.version;
    const isSame = this.changes.every(({ atMs, version }) => atMs <= sinceMs || version === then);
    return isSame && this.valueAt(nowMs) === this.valueAt(sinceMs);
  }

  /** Whether all clocks were right at the last change before this time, and at all later ones. */
  isClearSince(sinceMs: number): boolean {
    const first = this.changes.findLastIndex(({ atMs }) => atMs <= sinceMs);
    return !this.changes.slice(Math.max(0, first)).some(({ isBlurred }) => isBlurred);
  }

  expiresNear(atMs: number): boolean {
    return this.changes.some(({ version }) => Math.abs((version?.expiresMs ?? 0) - atMs) < MARGIN_MS);
  }
}

export function isLocked({ isHeld, lockedUntilMs }: Version, nowMs: number): boolean {
  return isHeld || lockedUntilMs > nowMs + MARGIN_MS;
}

export class Truth {
  readonly names: Name[] = BUCKETS.flatMap((bucket) => ["a", "b", "brief"].map((name) => new Name(bucket, name)));
  /** The periods that buckets have of their own. */
  readonly keepMs = new Map<Bucket, number>();
  /** What ended before this time may be removed. */
  readonly releasedMs: Record<Bucket, number> = { plain: 0, versioned: 0, locked: 0 };
  /** When the cluster last began with empty lists. */
  bornMs = 0;

  judged(bucket?: Bucket): Name[] {
    return this.names.filter((name) => name.isJudged && (bucket ?? name.bucket) === name.bucket);
  }

  /** Clients go on with another name. */
  giveUp(name: Name): void {
    name.isJudged = false;
    this.names.push(new Name(name.bucket, `${name.name}${this.names.length}`));
  }

  release(bucket: Bucket, untilMs: number): void {
    this.releasedMs[bucket] = Math.max(this.releasedMs[bucket], untilMs);
  }
}
