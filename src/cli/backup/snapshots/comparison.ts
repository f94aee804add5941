import { isDeepStrictEqual } from "node:util";
import { keyOfHex } from "../../../core/key.ts";
import { KeyTable } from "../../../dht/storage/key-table.ts";
import { expiryByRules } from "../../../model/buckets/lifecycle-rules.ts";
import type { BucketSettings } from "../../../model/buckets/settings.ts";
import { algorithmOf } from "../contents.ts";
import { hasData, isVersion, type Saved, type SavedObject, sizeOf } from "../lines.ts";
import { ListingCursor } from "../restoring/listed-objects.ts";
import type { BucketTotals, Header } from "../snapshot.ts";

/** A bucket's loss below these amounts counts only toward the total, because small buckets come and go. */
const BUCKET_MIN = { files: 100, bytes: 100e6 };

/** The same for standalone blobs. It is lower, because no snapshot records their sizes, and a few may be large. */
const BLOBS_MIN = { files: 10, bytes: Number.POSITIVE_INFINITY };

/** Limits the size of a snapshot's first line. */
const HEADER_BUCKETS_MAX_COUNT = 1_000;

/** Standalone blobs are counted under this name, which no bucket can have. */
const BLOBS = "";

interface Amount {
  files: number;
  bytes: number;
}

const NOTHING: Readonly<Amount> = { files: 0, bytes: 0 };
const UNITS = ["files", "bytes"] as const;

/** What a snapshot has. */
export class Totals {
  files = 0;
  bytes = 0;
  /** The number of noncurrent versions and delete markers. */
  old = 0;
  hasVersions = false;
  readonly encryptionKeys = new Set<string>();
  readonly blobs = new KeyTable();
  /** Includes the empty ones. */
  readonly buckets = new Map<string, Amount>();

  add(saved: Saved): void {
    if (saved.kind === "bucket" && !this.buckets.has(saved.bucket)) this.buckets.set(saved.bucket, NOTHING);
    if (saved.kind === "blob") this.blobs.insert(keyOfHex(saved.blob));
    if (!isVersion(saved)) return;
    if (saved.kind !== "current") this.old++;
    const { isVersioned, retention, legalHold } = saved.version ?? {};
    if (this.old > 0 || isVersioned || retention || legalHold) this.hasVersions = true;
    if (hasData(saved) && saved.file.encryption) this.encryptionKeys.add(saved.file.encryption.key);
    if (saved.kind !== "current") return;
    this.files++;
    this.bytes += sizeOf(saved);
    countIn(this.buckets, saved);
  }

  /** Returns `Header.buckets`. */
  largestBuckets(): BucketTotals[] {
    const weightOf = ({ files, bytes }: Amount) => files / BUCKET_MIN.files + bytes / BUCKET_MIN.bytes;
    const all = [...this.buckets].flatMap(([bucket, amount]) => (amount.files > 0 ? { bucket, ...amount } : []));
    return all.sort((a, b) => weightOf(b) - weightOf(a)).slice(0, HEADER_BUCKETS_MAX_COUNT);
  }
}

function countIn(buckets: Map<string, Amount>, saved: SavedObject): void {
  const { files, bytes } = buckets.get(saved.file.bucket) ?? NOTHING;
  buckets.set(saved.file.bucket, { files: files + 1, bytes: bytes + sizeOf(saved) });
}

export interface NewSnapshot {
  readonly lines: AsyncIterable<Saved>;
  readonly totals: Totals;
  readonly timeMs: number;
}

export interface Comparison {
  /** More than half of the objects or bytes are missing and not replaced, in total or in one large bucket. */
  readonly hasShrunk: boolean;
  /** The same for more than a tenth, except that new buckets replace nothing. */
  readonly isSmaller: boolean;
  /** More than a tenth of the objects or bytes are missing, even if others have replaced them. */
  readonly isIncomplete: boolean;
  /** More than half of the objects or bytes are missing or have other contents. */
  readonly isUnlike: boolean;
  /** No object or blob is missing or has other contents. */
  readonly hasAll: boolean;
  /** Both snapshots have a version with the same id. Ids are random, and a restore keeps them only with versioning. */
  readonly isSameCluster: boolean;
}

/** Whether the totals in a snapshot's first line have decreased so much that `compare` is worth its download. */
export function mayHaveShrunk(
  { files = 0, bytes = 0, blobs = 0, buckets = [] }: Partial<Header>,
  now: Totals,
): boolean {
  if (files > 2 * now.files || bytes > 2 * now.bytes || blobs > 2 * now.blobs.count) return true;
  const losses = new Losses();
  for (const before of buckets) losses.addAmount(before.bucket, before, now.buckets.get(before.bucket) ?? NOTHING);
  return losses.exceed(1 / 2);
}

/**
 * Compares by object key. Objects that have expired or were evicted do not count. New objects replace missing ones of
 * the same bucket, as when an application rotates its keys, and new buckets replace deleted ones. Otherwise, growth
 * hides no loss in another bucket. Standalone blobs count as one more bucket, whatever has deleted them, because a
 * clean-up with a wrong list looks like any other.
 */
export async function compare(before: AsyncIterable<Saved>, now: NewSnapshot): Promise<Comparison> {
  const current = new ListingCursor(versionsIn(now.lines));
  const settings = new Map<string, BucketSettings>();
  const losses = new Losses();
  const changes = new Losses();
  const bucketsBefore = new Map<string, Amount>();
  let isSameCluster = false;
  let blobsBeforeCount = 0;
  for await (const saved of before) {
    if (saved.kind === "bucket") settings.set(saved.bucket, saved.settings);
    if (saved.kind === "blob") {
      const nowBytes = now.totals.blobs.has(keyOfHex(saved.blob)) ? 0 : null;
      blobsBeforeCount++;
      losses.add(BLOBS, 0, nowBytes);
      changes.add(BLOBS, 0, nowBytes);
    }
    if (saved.kind !== "current") continue;
    const { bucket } = saved.file;
    countIn(bucketsBefore, saved);
    const found = await current.find(saved.file);
    if (found?.id === saved.id && !saved.version) isSameCluster = true;
    if (mayBeGoneByDesign(saved, settings.get(bucket), now)) continue;
    losses.add(bucket, sizeOf(saved), found ? sizeOf(found) : null);
    // Re-encryption changes the stored contents of a version, but neither its id nor what clients read.
    const isUnchanged = found !== null && (found.id === saved.id || hasContentsOf(saved, found));
    changes.add(bucket, sizeOf(saved), isUnchanged ? sizeOf(saved) : null);
  }
  const isIncomplete = losses.exceed(1 / 10);
  for (const [bucket, amount] of bucketsBefore) losses.limitToDecrease(bucket, amount, now.totals.buckets.get(bucket));
  losses.limitToDecrease(BLOBS, { files: blobsBeforeCount, bytes: 0 }, { files: now.totals.blobs.count, bytes: 0 });
  const isSmaller = losses.exceed(1 / 10);
  const deleted = [...settings.keys()].filter((bucket) => !now.totals.buckets.has(bucket));
  const isNew = (bucket: string) => !settings.has(bucket) && !bucketsBefore.has(bucket);
  const created = [...now.totals.buckets].flatMap(([bucket, amount]) => (isNew(bucket) ? amount : []));
  losses.replaceBuckets(deleted, created);
  const hasShrunk = losses.exceed(1 / 2);
  const isUnlike = changes.exceed(1 / 2);
  return { hasShrunk, isSmaller, isIncomplete, isUnlike, hasAll: !changes.exceed(0), isSameCluster };
}

/** A cluster that was restored from a backup of 0.10 or earlier saves the same bytes under other hashes. */
function hasContentsOf(saved: SavedObject, found: Pick<SavedObject, "file" | "contents">): boolean {
  const hasSha1s = saved.contents.some(([hash]) => algorithmOf(hash) === "sha1");
  if (!hasSha1s) return isDeepStrictEqual(found.contents, saved.contents);
  const uploadOf = ({ sha1, etag, modifiedMs }: SavedObject["file"]) => ({ sha1, etag, modifiedMs });
  return isDeepStrictEqual(uploadOf(found.file), uploadOf(saved.file));
}

/** Whether expiry, cache eviction or a lifecycle rule would explain that an object is missing. */
function mayBeGoneByDesign(saved: SavedObject, settings: BucketSettings | undefined, now: NewSnapshot): boolean {
  const { bucket, expiresMs, modifiedMs } = saved.file;
  const { ttlSeconds, maxBytes, lifecycle } = settings ?? {};
  const expiryMs = expiresMs ?? modifiedMs + 1_000 * (ttlSeconds ?? Number.POSITIVE_INFINITY);
  if (expiryMs <= now.timeMs) return true;

  // Eviction leaves a cache nearly full, so it does not explain one that is half empty.
  const bucketBytes = now.totals.buckets.get(bucket)?.bytes ?? 0;
  if (maxBytes && bucketBytes > maxBytes / 2) return true;

  const subject = { name: saved.file.name, sizeBytes: sizeOf(saved), details: { ...saved.file, parts: [] } };
  const due = lifecycle && expiryByRules(lifecycle.rules, subject as Parameters<typeof expiryByRules>[1]);
  return due ? due.atMs <= now.timeMs : false;
}

async function* versionsIn(lines: AsyncIterable<Saved>) {
  for await (const saved of lines) {
    if (saved.kind !== "current") continue;
    yield {
      bucket: saved.file.bucket,
      name: saved.file.name,
      id: saved.id,
      file: saved.file,
      contents: saved.contents,
    };
  }
}

class Losses {
  private readonly all = noLoss();
  private readonly buckets = new Map<string, ReturnType<typeof noLoss>>();

  /** Counts one object of the earlier snapshot. `nowBytes` is null if it is missing now. */
  add(bucket: string, beforeBytes: number, nowBytes: number | null): void {
    this.addAmount(
      bucket,
      { files: 1, bytes: beforeBytes },
      nowBytes === null ? NOTHING : { files: 1, bytes: nowBytes },
    );
  }

  addAmount(bucket: string, earlier: Amount, now: Amount): void {
    const ofBucket = this.buckets.get(bucket) ?? noLoss();
    this.buckets.set(bucket, ofBucket);
    for (const { before, lost } of [this.all, ofBucket]) {
      for (const unit of UNITS) {
        before[unit] += earlier[unit];
        lost[unit] += Math.max(0, earlier[unit] - now[unit]);
      }
    }
  }

  /** Counts no more as lost than the amount by which the bucket's totals have decreased. */
  limitToDecrease(bucket: string, before: Amount, now: Amount = NOTHING): void {
    const { lost } = this.buckets.get(bucket) ?? noLoss();
    for (const unit of UNITS) {
      const decrease = Math.max(0, before[unit] - now[unit]);
      const replaced = Math.max(0, lost[unit] - decrease);
      lost[unit] -= replaced;
      this.all.lost[unit] -= replaced;
    }
  }

  /** Sets what the created buckets hold against the losses of the deleted ones. */
  replaceBuckets(deleted: readonly string[], created: readonly Amount[]): void {
    for (const unit of UNITS) {
      let available = created.reduce((sum, amount) => sum + amount[unit], 0);
      for (const bucket of deleted) {
        const { lost } = this.buckets.get(bucket) ?? noLoss();
        const replaced = Math.min(lost[unit], available);
        available -= replaced;
        lost[unit] -= replaced;
        this.all.lost[unit] -= replaced;
      }
    }
  }

  exceed(share: number): boolean {
    const isLarge = ({ before, lost }: ReturnType<typeof noLoss>, min: Amount) =>
      UNITS.some((unit) => lost[unit] >= min[unit] && lost[unit] > share * before[unit]);
    if (isLarge(this.all, NOTHING)) return true;
    return [...this.buckets].some(([bucket, loss]) => isLarge(loss, bucket === BLOBS ? BLOBS_MIN : BUCKET_MIN));
  }
}

function noLoss(): { readonly before: Amount; readonly lost: Amount } {
  return { before: { files: 0, bytes: 0 }, lost: { files: 0, bytes: 0 } };
}
