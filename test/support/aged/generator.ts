/**
 * Gives a stopped node the past of a year, which would take hours through the API. Pass the folder that holds
 * `files.sqlite`. For a cluster, start and stop it once, and then age each drive with the same shape.
 */

import { hash } from "node:crypto";
import { DAY_MS } from "../../../src/core/limits.ts";
import { GONE, LIVE, NONCURRENT } from "../../../src/model/metadata/store/format/stored-row.ts";
import { BANS } from "../../../src/model/metadata/store/gc.ts";
import { raise } from "../../../src/model/metadata/store/registers.ts";
import { raiseHorizon } from "../../../src/model/metadata/store/versions/horizons.ts";
import { dropAll, inBulk, PastWriter } from "./past-writer.ts";

export const BUCKETS = {
  /** Has `objectCount` objects. */
  large: "photos",
  /** Has HOT_KEY, with many overwritten versions. */
  hot: "locks",
  /** Has HOT_KEY, with many noncurrent versions. */
  versioned: "documents",
  /** Has many deleted keys, which all sort before WAITING_JOB. */
  queue: "queue",
} as const;

export const HOT_KEY = "heartbeat";
export const WAITING_JOB = "jobs/waiting";

const OBJECTS_PER_PREFIX = 1_000;

export interface Shape {
  /** When the generated past ends. */
  readonly nowMs: number;
  readonly objectCount: number;
  /** Further buckets, with one object each. */
  readonly bucketCount: number;
  /** The versions of each hot key, and the finished jobs of the queue. All are recent enough for a rollback. */
  readonly churnCount: number;
  /** Deleted objects of which only the blob hash is left. */
  readonly pastDeletionCount: number;
  readonly banCount: number;
}

export function shapeOf(objectCount: number): Shape {
  return {
    nowMs: Date.now(),
    objectCount,
    bucketCount: 3_000,
    churnCount: Math.ceil(objectCount / 50),
    pastDeletionCount: 3 * objectCount,
    banCount: Math.ceil(objectCount / 500),
  };
}

export function objectKeyAt(index: number): string {
  return `${padded(Math.floor(index / OBJECTS_PER_PREFIX), 5)}/${padded(index, 8)}.jpg`;
}

export function smallBucketAt(index: number): string {
  return `tenant-${padded(index, 4)}`;
}

/** Adds everything except the past deletions. Ids and keys both rise, so that SQLite only appends to each index. */
export function addObjects(dataFolder: string, shape: Shape): void {
  const daysAgo = (days: number) => shape.nowMs - days * DAY_MS;
  const smallBuckets = Array.from({ length: shape.bucketCount }, (_, index) => smallBucketAt(index));
  const buckets = [...Object.values(BUCKETS), ...smallBuckets];
  inBulk(dataFolder, (db) => {
    const past = new PastWriter(db, dataFolder);
    past.spread(4 * buckets.length + shape.banCount, daysAgo(365), daysAgo(364));
    for (const bucket of buckets) createBucket(past, bucket, daysAgo(365));
    past.record(`bucket-versioning/${BUCKETS.versioned}`, { settings: JSON.stringify({ versioning: "Enabled" }) });
    for (const bucket of smallBuckets) past.put(bucket, "readme");
    for (let i = 0; i < shape.banCount; i++) past.record(`${BANS.prefix}sha1:${hash("sha1", `ban ${i}`)}`, {});

    past.spread(shape.objectCount, daysAgo(364), daysAgo(2));
    for (let i = 0; i < shape.objectCount; i++) past.put(BUCKETS.large, objectKeyAt(i));

    past.spread(4 * shape.churnCount + 3, daysAgo(2), daysAgo(1));
    addChurn(past, shape.churnCount);
    past.finish();

    db.nowMs = daysAgo(1);
    raise(db, "born", 2 ** 48 - daysAgo(365));
    for (const bucket of buckets) raiseHorizon(db, bucket, daysAgo(7));
  });
}

/** Spreads the deletions over 91 days, so a node has those of one day to forget, as after a day without power. */
export function addPastDeletions(dataFolder: string, { nowMs, pastDeletionCount: count }: Shape): void {
  const periodMs = 91 * DAY_MS;
  const risingHash = `printf('sha1:%012x%028x', i * ${Math.floor(2 ** 48 / count)}, i)`;
  const scatteredMs = `${nowMs} - i * 2654435761 % ${periodMs}`;
  inBulk(dataFolder, (db) => {
    const createIndexes = dropAll(db, "index", "deleted_blobs");
    db.exec(`
      WITH RECURSIVE numbers (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM numbers WHERE i + 1 < ${count})
      INSERT INTO deleted_blobs SELECT ${risingHash}, ${scatteredMs} FROM numbers`);
    db.exec(createIndexes);
  });
}

function createBucket(past: PastWriter, bucket: string, createdMs: number): void {
  const settings = { ttlSeconds: null, maxBytes: null, createdMs, cors: [] };
  past.record(`bucket-acl/${bucket}`, { settings: JSON.stringify({ acl: "private" }) });
  past.record(`bucket-tags/${bucket}`, { settings: JSON.stringify({ tags: null }) });
  past.record(`buckets/${bucket}`, { settings: JSON.stringify(settings), ttlFor: "new" });
}

function addChurn(past: PastWriter, count: number): void {
  for (let i = 0; i < count; i++) past.put(BUCKETS.hot, HOT_KEY, GONE);
  past.put(BUCKETS.hot, HOT_KEY);

  for (let i = 0; i < count; i++) past.put(BUCKETS.versioned, HOT_KEY, NONCURRENT, true);
  past.put(BUCKETS.versioned, HOT_KEY, LIVE, true);

  for (let i = 0; i < count; i++) {
    const job = `jobs/${padded(i, 8)}`;
    past.put(BUCKETS.queue, job, GONE);
    past.deleteMarker(BUCKETS.queue, job);
  }
  past.put(BUCKETS.queue, WAITING_JOB);
}

function padded(value: number, digits: number): string {
  return String(value).padStart(digits, "0");
}
