import * as v from "valibot";
import type { BucketRequests } from "../../buckets/bucket-requests.ts";
import { type BucketSettings, DEFAULTS } from "../../buckets/settings.ts";
import type { SettingName } from "../../buckets/settings-table.ts";
import { checkBucket } from "../../core/bucket-name.ts";
import { text } from "../../core/json.ts";
import { collection, json } from "../../metadata/collection.ts";
import { type Vector, vector } from "../../peer/replication-protocol.ts";
import type { Uses } from "../services.ts";
import { digestOf, type ImportLedger, knownRecord, refused } from "./ledger.ts";

/** The settings that an import brings, by their titles, in the order in which it sets them. */
export const IMPORTED_SETTINGS = {
  "public access block": ["publicAccessBlock"],
  "ownership controls": ["ownership"],
  policy: ["policy", "publicPrefixes", "publicLists"],
  versioning: ["versioning"],
  "object lock": ["objectLock"],
  "default encryption": ["isEncrypted", "kmsKeyId"],
  "lifecycle rules": ["lifecycle"],
  notifications: ["eventRules"],
  "CORS rules": ["cors"],
  tags: ["tags"],
  quota: ["quotaBytes"],
} as const satisfies Record<string, readonly SettingName[]>;

export type SettingTitle = keyof typeof IMPORTED_SETTINGS;
export const SETTING_TITLES = Object.keys(IMPORTED_SETTINGS) as SettingTitle[];

/** Says that an import may fill a bucket. It outlives the bucket, unless an import deletes that. */
export interface Claim {
  /** Distinguishes the ledger's entries from those of earlier buckets with this name. */
  readonly id: string;
  readonly source: string;
  /** When the bucket was created in the source. It identifies the bucket if the source gets another address. */
  readonly createdMs: number | null;
  /** The last deletion of a bucket with this name before the first import. */
  readonly deletionId?: string | undefined;
  /** The version vector before the first import. */
  readonly since: Vector;
  /** All versions that the source had at this time, by its own clock, were imported or named as left out. */
  readonly completeMs?: number;
}

const CLAIMS = collection("imported-buckets/", {
  claim: json<Claim>(v.object({ id: text, source: text, since: vector })),
});

interface Options extends Uses<"metastore" | "buckets" | "replicator"> {
  readonly bucketRequests: BucketRequests;
  readonly ledger: ImportLedger;
}

/** Creates, configures and deletes buckets for imports. A refusal is PRECONDITION_FAILED. */
export class ImportedBuckets {
  private readonly options: Options;
  private readonly stored: (bucket: string) => { readonly claim?: Claim };

  constructor(options: Options) {
    const { records } = options.metastore;
    this.options = options;
    this.stored = records.cached((bucket) => knownRecord(records, CLAIMS, bucket) ?? {});
  }

  /** Returns the existing buckets that come from this source. */
  namesFrom(source: string): Promise<string[]> {
    return this.options.bucketRequests.list((bucket) => {
      const { claim } = this.stored(bucket);
      return claim?.source === source && claim.deletionId === this.options.buckets.deleted.lastId(bucket);
    });
  }

  /** Returns the existing buckets that no import has claimed. */
  unclaimedNames(): Promise<string[]> {
    return this.options.bucketRequests.list((bucket) => !this.stored(bucket).claim);
  }

  /** Throws unless an import may change the bucket. Call it after a read barrier. */
  claimOf(bucket: string): Claim {
    const { buckets } = this.options;
    const { claim } = this.stored(bucket);
    if (!claim) throw refused("no import has created this bucket");
    if (buckets.deleted.named(bucket).at(-1)?.id !== claim.deletionId)
      throw refused("the bucket was deleted in cask after an import, which never undoes that");
    buckets.assertIntact(bucket);
    return claim;
  }

  /** Creates the bucket, unless an earlier run has. Resolves with false if a dry run has left that undone. */
  async open(bucket: string, source: string, wanted: BucketSettings, isDryRun: boolean): Promise<boolean> {
    const { metastore, buckets, bucketRequests, replicator, ledger } = this.options;
    const { createdMs } = wanted;
    checkBucket(bucket);
    const since = await replicator.read(() => metastore.table.versionVector());
    if (this.stored(bucket).claim) {
      const claim = this.claimOf(bucket);
      const isSameBucket = claim.source === source || (createdMs !== null && claim.createdMs === createdMs);
      if (!isSameBucket) throw refused("cask has imported a bucket with this name from another server");
    } else {
      const exists = buckets.exists(bucket);
      if (exists) this.assertUnused(bucket, wanted);
      if (isDryRun) return false;
      if (!exists) await buckets.deleted.addIfVanished(bucket);
      const claim = { id: metastore.newId(), source, createdMs, since, deletionId: buckets.deleted.lastId(bucket) };
      for (const title of SETTING_TITLES) {
        const subject = this.subjectOf(bucket, claim, title);
        if (exists && subject.state() !== null) await ledger.note(subject);
      }
      await this.store(bucket, claim);
    }
    if (!isDryRun && !buckets.exists(bucket))
      await bucketRequests.set(bucket, { createdMs: createdMs ?? metastore.clock.wallMs() });
    return true;
  }

  /** Gives one setting the value that it has in `wanted`. Resolves with whether it had another one. */
  async set(bucket: string, title: SettingTitle, wanted: BucketSettings, isDryRun: boolean): Promise<boolean> {
    const { buckets, bucketRequests, replicator, ledger } = this.options;
    const claim = await replicator.read(() => this.claimOf(bucket));
    const basedOn = buckets.settings(bucket);
    const subject = {
      ...this.subjectOf(bucket, claim, title),
      isAsWanted: () => haveSame(title, buckets.settings(bucket), wanted),
      change: () => bucketRequests.set(bucket, valuesOf(title, wanted), { basedOn }),
    };
    return ledger.reconcile(subject, isDryRun);
  }

  async noteComplete(bucket: string, completeMs: number): Promise<void> {
    const claim = await this.options.replicator.read(() => this.claimOf(bucket));
    await this.store(bucket, { ...claim, completeMs });
  }

  /** Deletes an empty bucket, unless it was used in cask. A dry run checks only that, so that it may be emptied. */
  async remove(bucket: string, isDryRun: boolean): Promise<void> {
    const { metastore, bucketRequests, replicator } = this.options;
    for (const title of SETTING_TITLES) await this.set(bucket, title, DEFAULTS, true);
    const isUsed = await replicator.read(() => {
      const { since } = this.claimOf(bucket);
      const hasEvents =
        metastore.table.countEvents(bucket, since, 1) > 0 || metastore.table.hasPurgedEvents(bucket, since);
      return hasEvents || this.hasOwnSettings(bucket) || (!isDryRun && this.hasVersions(bucket));
    });
    if (isUsed) throw refused("it is in use in cask, and stays");
    if (isDryRun) return;
    await bucketRequests.remove(bucket);
    await replicator.write({ needs: "current", store: () => metastore.records.delete(CLAIMS, bucket) });
  }

  /** Start scripts create buckets. Such a one may be filled if that changes nothing about its behaviour. */
  private assertUnused(bucket: string, wanted: BucketSettings): void {
    const { buckets } = this.options;
    buckets.assertIntact(bucket);
    if (this.hasVersions(bucket)) throw refused("cask has a bucket with this name, which no import has created");
    const isAlike = SETTING_TITLES.every((title) => haveSame(title, buckets.settings(bucket), wanted));
    if (!isAlike || this.hasOwnSettings(bucket))
      throw refused("cask has an empty bucket with this name, but with other settings: delete it first");
  }

  private hasOwnSettings(bucket: string): boolean {
    const { acl, ttlSeconds, maxBytes } = this.options.buckets.settings(bucket);
    return acl !== "private" || ttlSeconds !== null || maxBytes !== null;
  }

  private hasVersions(bucket: string): boolean {
    return this.options.metastore.table.listVersions(bucket, { limit: 1, inSteps: false }).files.length > 0;
  }

  private subjectOf(bucket: string, { id, source }: Claim, title: SettingTitle) {
    const state = () => {
      const settings = this.options.buckets.settings(bucket);
      return haveSame(title, settings, DEFAULTS) ? null : valuesOf(title, settings);
    };
    return { name: `settings/${id}/${IMPORTED_SETTINGS[title][0]}`, source, state };
  }

  private async store(bucket: string, claim: Claim): Promise<void> {
    const { metastore, replicator } = this.options;
    await replicator.write({ needs: "current", store: () => metastore.records.put(CLAIMS, bucket, { claim }) });
  }
}

function valuesOf(title: SettingTitle, settings: BucketSettings): Partial<BucketSettings> {
  return Object.fromEntries(IMPORTED_SETTINGS[title].map((name) => [name, settings[name]]));
}

function haveSame(title: SettingTitle, a: BucketSettings, b: BucketSettings): boolean {
  return digestOf(valuesOf(title, a)) === digestOf(valuesOf(title, b));
}
