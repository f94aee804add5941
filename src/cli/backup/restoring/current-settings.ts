import { expiryByRules } from "../../../model/buckets/lifecycle-rules.ts";
import { haveSameAccess } from "../../../model/buckets/restrictions.ts";
import { type BucketSettings, DEFAULTS } from "../../../model/buckets/settings.ts";
import type { SealedKey, SealedPolicy } from "../../../model/iam/iam-records.ts";
import type { ObjectDetails } from "../../../model/metadata/object-version.ts";
import { type SavedObject, sizeOf } from "../lines.ts";
import type { Listed } from "../listing.ts";
import { chooseSettings, isOriginal, type PresentBucket, type SettingsRestoreOptions } from "./choose-settings.ts";

type BucketState = { -readonly [Field in keyof PresentBucket]: PresentBucket[Field] };

/** The settings that the cluster has during a restore. */
export class CurrentSettings {
  /** Stored access keys, by their names. */
  readonly keys = new Map<string, SealedKey>();
  readonly policies = new Map<string, SealedPolicy>();
  /** See `MinioOrigin`. */
  isFromMinio = false;
  private readonly buckets = new Map<string, BucketState>();

  static async read(lines: AsyncIterable<Listed>): Promise<CurrentSettings> {
    const current = new CurrentSettings();
    for await (const line of lines) current.add(line);
    return current;
  }

  private add(line: Listed): void {
    if (line.kind === "accessKey") this.keys.set(line.accessKey.name, line.accessKey);
    if (line.kind === "policy") this.policies.set(line.accessPolicy.name, line.accessPolicy);
    if (line.kind === "bucket") {
      const bucket = this.of(line.bucket);
      bucket.settings = { ...DEFAULTS, ...line.settings };
      bucket.hasSettings = line.hasSettings;
      this.isFromMinio ||= line.isFromMinio === true;
    }
    if (line.kind === "noncurrent") this.of(line.file.bucket).hasVersions = true;
    if (line.kind !== "current") return;
    const { name, sizeBytes, expiresMs, details } = line.file;
    const bucket = this.of(line.file.bucket);
    bucket.bytes += sizeBytes;
    bucket.hasVersions = true;
    const isOldest = !bucket.oldest || details.modifiedMs < bucket.oldest.modifiedMs;
    if (expiresMs === null && isOldest) bucket.oldest = { name, modifiedMs: details.modifiedMs };
  }

  /** See `chooseSettings`. */
  choose(name: string, saved: BucketSettings, options: SettingsRestoreOptions): BucketSettings | null {
    return chooseSettings(this.of(name), saved, options);
  }

  /** Whether the cluster has this very bucket, and not just one of its name, with these access settings. */
  hasAccessOf(name: string, saved: BucketSettings): boolean {
    const bucket = this.of(name);
    return isOriginal(bucket, saved) && haveSameAccess(bucket.settings, saved);
  }

  /** Counts more bytes for a bucket, unless they would exceed its `max_bytes`. Returns whether it did. */
  reserve(name: string, addedBytes: number): boolean {
    const bucket = this.of(name);
    if (addedBytes > 0 && bucket.bytes + addedBytes > (bucket.settings.maxBytes ?? Number.POSITIVE_INFINITY))
      return false;
    bucket.bytes += addedBytes;
    return true;
  }

  bucketNames(): string[] {
    return [...this.buckets.keys()];
  }

  /** Notes that the cluster has stored what `choose` returned. */
  set(bucket: string, settings: BucketSettings): void {
    this.of(bucket).settings = settings;
  }

  get hasObjects(): boolean {
    return [...this.buckets.values()].some(({ hasVersions }) => hasVersions);
  }

  get(bucket: string): BucketSettings {
    return this.of(bucket).settings;
  }

  /** Returns when an object expires by its own expiry or the bucket's `ttl`, or infinity if it never does. */
  expiryOf({
    bucket,
    expiresMs,
    modifiedMs,
  }: Pick<SavedObject["file"], "bucket" | "expiresMs" | "modifiedMs">): number {
    return expiresMs ?? modifiedMs + 1_000 * (this.of(bucket).settings.ttlSeconds ?? Number.POSITIVE_INFINITY);
  }

  /** Like `expiryOf`, but includes lifecycle rules. Under those, an object stays visible until a worker deletes it. */
  endOf(saved: SavedObject): number {
    const { file } = saved;
    const { etag: _etag, checksums: _checksums, ...kept } = file;
    const details: ObjectDetails = { ...kept, parts: [] };
    const subject = { name: file.name, sizeBytes: sizeOf(saved), expiresMs: file.expiresMs, details };
    const due = expiryByRules(this.of(file.bucket).settings.lifecycle?.rules ?? [], subject);
    return Math.min(this.expiryOf(file), due?.atMs ?? Number.POSITIVE_INFINITY);
  }

  private of(name: string): BucketState {
    const missing = { name, settings: DEFAULTS, hasSettings: false, bytes: 0, hasVersions: false, oldest: null };
    const bucket = this.buckets.get(name) ?? missing;
    this.buckets.set(name, bucket);
    return bucket;
  }
}
