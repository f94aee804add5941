import * as v from "valibot";
import { checkBucket } from "../../../core/bucket-name.ts";
import { text } from "../../../core/json.ts";
import type { BucketRequests } from "../../buckets/bucket-requests.ts";
import { type BucketSettings, DEFAULTS } from "../../buckets/settings.ts";
import { collection, json } from "../../metadata/collection.ts";
import { type Vector, vector } from "../../metadata/protocol/replication-protocol.ts";
import type { Uses } from "../services.ts";
import { ClientEvents } from "./client-events.ts";
import { type ImportLedger, knownRecord, refused } from "./ledger.ts";
import { haveSame, IMPORTED_SETTINGS, meaningOf, SETTING_TITLES, type SettingTitle, valuesOf } from "./settings.ts";

export const SWITCHED = "clients have changed the bucket in cask, so an import only adds objects with new keys";

export const START_AFRESH = "To start afresh, delete the bucket in cask, and import it by name";

export const OTHER_BUCKET = `cask has imported a bucket with this name, and nothing proves that this is the same one: it may be of another server or account. ${START_AFRESH}. To merge both, use rclone`;

/** Says that an import may fill a bucket. It outlives the bucket, unless an import deletes that or starts it afresh. */
export interface Claim {
  /** Distinguishes the ledger's entries from those of earlier buckets with this name. */
  readonly id: string;
  /** The source of the first run, under which the ledger has the bucket's settings. */
  readonly source: string;
  /** Set if a later run has recognized the bucket at another address, or with another access key. */
  readonly lastSource?: string;
  /** When the bucket was created in the source. It identifies the bucket if the source gets another address. */
  readonly createdMs: number | null;
  /** The last deletion of a bucket with this name before the first import. */
  readonly deletionId?: string | undefined;
  /** The version vector before the first import. */
  readonly since: Vector;
  /** All versions that the source had at this time, by its own clock, were imported or named as left out. */
  readonly completeMs?: number;
  /** Set once a run has seen that a client has written or deleted an object. */
  readonly isSwitched?: true;
  /** Set once a run with `--delete` has found both sides equal. Clients may be reading from cask since then. */
  readonly hadLastRun?: true;
  /** Set while no run has named the bucket. A command that does is then no script that was left running. */
  readonly wasNeverNamed?: true | undefined;
}

export interface ClaimedBucket {
  readonly name: string;
  readonly source: string;
  /** The source of the bucket's first run. */
  readonly firstSource: string;
  readonly createdMs: number | null;
  /** Whether a client has deleted it in cask. */
  readonly isDeleted: boolean;
  /** Whether it is deleted, and no later bucket with its name has objects. */
  readonly canStartAfresh: boolean;
  /** See `Claim`. */
  readonly hadLastRun: boolean;
  readonly wasNeverNamed: boolean;
}

interface Opening {
  readonly bucket: string;
  readonly source: string;
  /** The source in the bucket's claim, if the command has recognized the bucket by its objects. */
  readonly formerSource?: string | undefined;
  readonly wanted: BucketSettings;
  /** If the bucket was deleted in cask, a new claim replaces the former one. */
  readonly startsAfresh?: boolean | undefined;
  /** Whether the operator has named the bucket. The command of 0.11 does not say. */
  readonly isNamed?: boolean | undefined;
  readonly isDryRun: boolean;
}

interface SettingsHistory {
  /** Whether a setting differs from what the import has left. */
  readonly isChanged: boolean;
  readonly hadLifecycle: boolean;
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
  private readonly settingsHistory: (bucket: string) => SettingsHistory;
  private readonly clientEvents: ClientEvents;

  constructor(options: Options) {
    const { records } = options.metastore;
    this.options = options;
    this.stored = records.cached((bucket) => knownRecord(records, CLAIMS, bucket) ?? {});
    this.settingsHistory = records.cached((bucket) => this.readSettingsHistory(bucket));
    this.clientEvents = new ClientEvents(options);
  }

  /** Returns the buckets that imports have claimed, including those that were deleted in cask since. */
  claimed(): Promise<ClaimedBucket[]> {
    const { metastore, replicator } = this.options;
    return replicator.read(() =>
      metastore.records.list(CLAIMS).flatMap(([name]) => {
        const { claim } = this.stored(name);
        if (!claim) return [];
        const { source: firstSource, createdMs } = claim;
        const isDeleted = this.wasDeleted(name, claim);
        const canStartAfresh = isDeleted && !this.hasVersions(name);
        const runs = { hadLastRun: claim.hadLastRun === true, wasNeverNamed: claim.wasNeverNamed === true };
        return { name, source: sourceOf(claim), firstSource, createdMs, isDeleted, canStartAfresh, ...runs };
      }),
    );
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
    if (this.wasDeleted(bucket, claim))
      throw refused(
        `it was deleted in cask after an import. ${this.hasVersions(bucket) ? START_AFRESH : "To start afresh, import it by name"}`,
      );
    buckets.assertIntact(bucket);
    return claim;
  }

  /**
   * Whether a client has changed the bucket in cask: deleted it, changed a setting, or written or deleted an object.
   * From then on, the source has no say. Call it after a read barrier.
   *
   * A change of tags, an ACL or a lock causes no event, so only a listing of all versions finds it (`listImported`).
   */
  async isSwitched(bucket: string): Promise<boolean> {
    const { claim } = this.stored(bucket);
    if (!claim) return false;
    if (claim.isSwitched || this.wasDeleted(bucket, claim) || this.settingsHistory(bucket).isChanged) return true;
    return this.hasClientEvents(bucket, claim);
  }

  /** Stores the switch if events show it. Once they are purged, they can't be told from those of lifecycle rules. */
  async noteSwitch(bucket: string): Promise<void> {
    const unnoted = await this.options.replicator.read(async () => {
      const { claim } = this.stored(bucket);
      return claim && !claim.isSwitched && (await this.hasClientEvents(bucket, claim)) ? claim : undefined;
    });
    if (unnoted) await this.store(bucket, { ...unnoted, isSwitched: true });
  }

  async assertNotSwitched(bucket: string): Promise<void> {
    if (await this.isSwitched(bucket)) throw refused(SWITCHED);
  }

  /** Whether lifecycle rules may have deleted something in the bucket since its first import. */
  hadLifecycle(bucket: string): boolean {
    return this.settingsHistory(bucket).hadLifecycle;
  }

  /** Creates the bucket, unless an earlier run has. Resolves with false if a dry run has left that undone. */
  async open({
    bucket,
    source,
    formerSource,
    wanted,
    startsAfresh,
    isNamed = true,
    isDryRun,
  }: Opening): Promise<boolean> {
    const { metastore, buckets, bucketRequests, replicator, ledger } = this.options;
    const { createdMs } = wanted;
    checkBucket(bucket);
    const since = await replicator.read(() => metastore.table.versionVector());
    const former = this.stored(bucket).claim;
    if (former && !(startsAfresh && this.wasDeleted(bucket, former))) {
      const claim = this.claimOf(bucket);
      if (sourceOf(claim) !== source) {
        const isSameBucket = sourceOf(claim) === formerSource || (createdMs !== null && claim.createdMs === createdMs);
        if (!isSameBucket) throw refused(OTHER_BUCKET);
        if (!isDryRun)
          await this.store(bucket, { ...claim, lastSource: source, createdMs: createdMs ?? claim.createdMs });
      }
      if (isNamed && claim.wasNeverNamed && !isDryRun)
        await this.store(bucket, { ...this.claimOf(bucket), wasNeverNamed: undefined });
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
      await this.store(bucket, isNamed ? claim : { ...claim, wasNeverNamed: true });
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
      check: () => this.assertNotSwitched(bucket),
      change: () => bucketRequests.set(bucket, valuesOf(title, wanted), { basedOn }),
    };
    return ledger.reconcile(subject, isDryRun);
  }

  async noteComplete(bucket: string, completeMs: number): Promise<void> {
    const claim = await this.options.replicator.read(() => this.claimOf(bucket));
    await this.store(bucket, { ...claim, completeMs });
  }

  async noteLastRun(bucket: string): Promise<void> {
    const claim = await this.options.replicator.read(() => this.claimOf(bucket));
    if (!claim.hadLastRun) await this.store(bucket, { ...claim, hadLastRun: true });
  }

  /** Deletes an empty bucket, unless it was used in cask. A dry run checks only that, so that it may be emptied. */
  async remove(bucket: string, isDryRun: boolean): Promise<void> {
    const { metastore, bucketRequests, replicator } = this.options;
    const isUsed = await replicator.read(async () => {
      // Everything that an application writes may expire, so purged events count even beside lifecycle rules.
      const mayHaveBeenUsed = metastore.table.hasPurgedEvents(bucket, this.claimOf(bucket).since);
      return mayHaveBeenUsed || (await this.isSwitched(bucket)) || (!isDryRun && this.hasVersions(bucket));
    });
    if (isUsed) throw refused("it is in use in cask, and stays");
    if (isDryRun) return;
    await bucketRequests.remove(bucket);
    await replicator.write({ needs: "current", store: () => metastore.records.delete(CLAIMS, bucket) });
  }

  /** Removes the claim of a bucket that was deleted in cask. */
  async forget(bucket: string): Promise<void> {
    const { metastore, replicator } = this.options;
    const store = async () => {
      const { claim } = this.stored(bucket);
      if (claim && this.wasDeleted(bucket, claim)) await metastore.records.delete(CLAIMS, bucket);
    };
    await replicator.write({ needs: "current", store });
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

  private hasClientEvents(bucket: string, { id, since }: Claim): Promise<boolean> {
    return this.clientEvents.existIn({ bucket, claimId: id, since, hadLifecycle: this.hadLifecycle(bucket) });
  }

  private wasDeleted(bucket: string, { deletionId }: Claim): boolean {
    return this.options.buckets.deleted.named(bucket).at(-1)?.id !== deletionId;
  }

  private readSettingsHistory(bucket: string): SettingsHistory {
    const { buckets, ledger } = this.options;
    const { claim } = this.stored(bucket);
    if (!claim) throw refused("no import has created this bucket");
    const isChanged = (title: SettingTitle) => {
      return ledger.isChangedByOthers(this.subjectOf(bucket, claim, title));
    };
    const hasLifecycle = buckets.history(bucket).lifecycle !== undefined;
    return {
      isChanged: this.hasOwnSettings(bucket) || SETTING_TITLES.some(isChanged),
      hadLifecycle: hasLifecycle || ledger.has(entryNameOf(claim, "lifecycle rules")),
    };
  }

  private hasOwnSettings(bucket: string): boolean {
    const { acl, ttlSeconds, maxBytes } = this.options.buckets.settings(bucket);
    return acl !== "private" || ttlSeconds !== null || maxBytes !== null;
  }

  private hasVersions(bucket: string): boolean {
    return this.options.metastore.table.listVersions(bucket, { limit: 1, inSteps: false }).files.length > 0;
  }

  private subjectOf(bucket: string, claim: Claim, title: SettingTitle) {
    const stateBy = (describe: (title: SettingTitle, settings: BucketSettings) => unknown) => () => {
      const settings = this.options.buckets.settings(bucket);
      return haveSame(title, settings, DEFAULTS) ? null : describe(title, settings);
    };
    const name = entryNameOf(claim, title);
    return { name, source: claim.source, state: stateBy(meaningOf), formerState: stateBy(valuesOf) };
  }

  private async store(bucket: string, claim: Claim): Promise<void> {
    const { metastore, replicator } = this.options;
    await replicator.write({ needs: "current", store: () => metastore.records.put(CLAIMS, bucket, { claim }) });
  }
}

function sourceOf(claim: Claim): string {
  return claim.lastSource ?? claim.source;
}

function entryNameOf({ id }: Claim, title: SettingTitle): string {
  return `settings/${id}/${IMPORTED_SETTINGS[title][0]}`;
}
