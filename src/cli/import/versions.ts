import type { Attributes, StoredVersion } from "../../api/schemas/import.ts";
import { versionIn } from "../../api/schemas/restore-line.ts";
import { Semaphore } from "../../core/async/semaphore.ts";
import { CaskError } from "../../core/errors.ts";
import { formatNumber } from "../../core/format.ts";
import { MIB } from "../../core/limits.ts";
import { importedId } from "../../model/metadata/foreign-ids.ts";
import { checkObjectKey } from "../../model/metadata/object-key.ts";
import type { Order } from "../../model/metadata/object-version.ts";
import { encodeOrder } from "../../model/metadata/store/format/codec.ts";
import { CHANGED_IN_CASK, IMPORTED_VERSIONS_MAX_COUNT } from "../../model/metadata/store/versions/imported.ts";
import { SWITCHED } from "../../model/objects/imports/imported-buckets.ts";
import type { RestoredVersion } from "../../model/objects/restore.ts";
import { askBeforeDeleteMarkers } from "./deletions.ts";
import { isRefusal } from "./destination.ts";
import { expiryMsInSource } from "./expiry.ts";
import { haveSameAttributes, planObject, REWRITTEN, type Step } from "./plan.ts";
import { bringDeletion, type Run, subjectOf } from "./run.ts";
import type { ListedObject, ListedVersion } from "./source/listing.ts";
import type { SourceBucket } from "./source/settings.ts";
import { ChangedMeanwhile, SourceVersion } from "./source/version.ts";
import { transfer } from "./transfer.ts";

/** Small objects share their syncs. Large ones need buffers on both sides. */
export const CONCURRENCY = 32;
const LARGE_CONCURRENCY = 4;
const LARGE_MIN_BYTES = MIB;

const UNKNOWN_LOCK = "the access key may not read it: allow s3:GetObjectRetention and s3:GetObjectLegalHold";
const KEPT_IN_SOURCE = "it has expired in cask, but the source keeps it: copy it with rclone after the last run";

/** What a run does to a bucket. */
export type Mode =
  /** A dry run for a bucket that was never imported. */
  | { readonly kind: "forecast" }
  | { readonly kind: "mirror" }
  /** The bucket is switched. `access` is the digest of its access settings. With a `refusal`, it gets nothing. */
  | { readonly kind: "add"; readonly access: string; readonly refusal: string | undefined };

export interface ComparedObject extends ListedObject {
  /** Null if a client has written the object in cask. */
  readonly stored: readonly StoredVersion[] | null;
  readonly forgottenUntilMs: number;
}

export interface Outcome {
  /** The versions that cask has now. */
  readonly imported: Map<ListedVersion, Attributes>;
  readonly failures: { readonly subject: string; readonly error: unknown }[];
  /** Whether a delete marker was held back, because it destroys a version and needs `--delete`. */
  lacksDeletion: boolean;
}

/** The state of one attempt at an object. */
interface Attempt {
  readonly object: ComparedObject;
  readonly outcome: Outcome;
  /** The object's latest version, if that is a delete marker. */
  cover?: RestoredVersion;
}

/** Brings the missing and changed versions of single objects. */
export class VersionImport {
  private readonly run: Run;
  private readonly bucket: SourceBucket;
  private readonly mode: Mode;
  private readonly largeTransfers = new Semaphore("large transfers", LARGE_CONCURRENCY, CONCURRENCY);

  constructor(run: Run, bucket: SourceBucket, mode: Mode) {
    this.run = run;
    this.bucket = bucket;
    this.mode = mode;
  }

  /** Rejects only if cask fails. */
  async importAll(object: ComparedObject): Promise<Outcome> {
    const outcome: Outcome = { imported: new Map(), failures: [], lacksDeletion: false };
    const attempt: Attempt = { object, outcome };
    let steps: Step[] = [];
    try {
      steps = stepsFor(object);
    } catch (error) {
      outcome.failures.push({ subject: `${this.bucket.name}/${object.name}`, error });
    }
    for (const step of steps) {
      try {
        await this.carryOut(step, attempt);
      } catch (error) {
        if (error instanceof CaskError && !isRefusal(error)) throw error;
        outcome.failures.push({ subject: subjectOf(this.bucket.name, step.listed), error });
      }
      // Without the current version, an older one would take its place.
      const hasCurrent = step.kind === "keep" || step.kind === "expired" || outcome.imported.has(step.listed);
      if (step.listed.isLatest && !hasCurrent) break;
    }
    return outcome;
  }

  private async carryOut(step: Step, attempt: Attempt): Promise<void> {
    const { listed } = step;
    if (step.kind === "refuse") throw new Error(step.reason);
    const version = new SourceVersion(this.run.source, this.bucket, listed);
    if (step.kind === "keep") await this.keep(version, step.stored, attempt);
    if (step.kind === "copy") await this.add(version, step, attempt);
    if (hasExpiredInCask(step)) await this.assertExpiredInSource(version, attempt.object);
    if (listed.isLatest && listed.etag === null && step.kind !== "expired")
      attempt.cover = this.placementOf(listed, step.kind === "keep" ? step.stored.order : step.order);
  }

  private async add(version: SourceVersion, step: Step & { kind: "copy" }, attempt: Attempt): Promise<void> {
    const { listed } = version;
    const { object, outcome } = attempt;
    this.assertMayChange(listed.etag !== null && object.stored?.length === 0);
    const attributes = await this.attributesOf(version, attempt);
    const copy = () => this.copy(version, step.order, attributes, attempt);
    const addsMarker = listed.etag === null && (this.run.deletes || !step.isDeletion);
    if (addsMarker) await askBeforeDeleteMarkers(this.run, this.bucket.name);
    if (!step.isDeletion) await copy();
    else if (!(await bringDeletion(this.run, subjectOf(this.bucket.name, listed), copy))) {
      outcome.lacksDeletion = true;
      return;
    }
    outcome.imported.set(listed, attributes);
  }

  private async keep(version: SourceVersion, stored: StoredVersion, attempt: Attempt): Promise<void> {
    const { cask, isDryRun, totals } = this.run;
    let attributes = await this.attributesOf(version, attempt, stored.attributes);
    // MinIO also lists no tags if the access key may not read them.
    if (stored.attributes.tags && !attributes.tags) attributes = { ...attributes, tags: await version.tags() };

    if (!haveSameAttributes(stored.attributes, attributes)) {
      this.assertMayChange(false);
      if (!isDryRun) await cask.ask({ action: "amendVersion", bucket: this.bucket.name, id: stored.id, attributes });
      totals.updated++;
    }
    if (await version.hasOtherDescription(stored)) {
      this.assertMayChange(false);
      if (stored.versionId !== "null") throw new Error(REWRITTEN);
      await this.copy(version, stored.order, attributes, attempt);
    }
    attempt.outcome.imported.set(version.listed, attributes);
  }

  /** `isNewObject`: the change adds a version with content under a key that cask never had. */
  private assertMayChange(isNewObject: boolean): void {
    if (this.mode.kind !== "add") return;
    if (!isNewObject) throw new Error(SWITCHED);
    if (this.mode.refusal !== undefined) throw new Error(`${this.mode.refusal}. Copy it with rclone if you need it`);
  }

  private async attributesOf(version: SourceVersion, { outcome }: Attempt, stored?: Attributes): Promise<Attributes> {
    const subject = subjectOf(this.bucket.name, version.listed);
    let isLockUnknown = false;
    const report = {
      onLostGrants: (grants: string) => this.run.problems.add(`the ACL of ${subject}`, `cask can't keep ${grants}`),
      onUnknownLock: () => {
        isLockUnknown = true;
      },
    };
    const attributes = await version.attributes(report, stored);
    // As a failure, this also keeps lifecycle rules away, which could delete what is locked in the source.
    if (isLockUnknown) outcome.failures.push({ subject: `the lock of ${subject}`, error: UNKNOWN_LOCK });
    return attributes;
  }

  /** After an earlier run, other tags or rules may have saved the version in the source, while cask let it expire. */
  private async assertExpiredInSource(version: SourceVersion, { versions }: ListedObject): Promise<void> {
    const { listed } = version;
    const attributes = listed.attributes ?? { tags: await version.tags() };
    const rules = this.bucket.settings.lifecycle?.rules ?? [];
    if (expiryMsInSource(rules, versions, versions.indexOf(listed), attributes) > this.run.clock.wallMs())
      throw new Error(KEPT_IN_SOURCE);
  }

  private async copy(source: SourceVersion, order: Order, attributes: Attributes, attempt: Attempt): Promise<void> {
    const { run, mode, bucket } = this;
    const { name, etag, sizeBytes } = source.listed;
    const version = this.placementOf(source.listed, order);
    const options = {
      // Rules from an earlier run may remove the delete marker while this version is on its way.
      cover: bucket.settings.lifecycle || bucket.unknown.has("lifecycle rules") ? attempt.cover : undefined,
      access: mode.kind === "add" ? mode.access : undefined,
    };
    const send = () => transfer(run, source, version, attributes, options);
    if (etag !== null) await (sizeBytes < LARGE_MIN_BYTES ? send() : this.largeTransfers.run(send));
    else if (!run.isDryRun) await run.cask.ask({ action: "putMarker", bucket: bucket.name, name, version });
    run.totals.copied++;
    run.totals.copiedBytes += sizeBytes;
  }

  private placementOf({ name, versionId, modifiedMs }: ListedVersion, order: Order): RestoredVersion {
    return versionIn({
      id: importedId({ bucket: this.bucket.name, name }, versionId),
      foreignId: versionId,
      isVersioned: this.bucket.settings.versioning && versionId !== "null",
      shownMs: modifiedMs,
      order: encodeOrder(order),
    });
  }
}

/** Throws if the object must be left out whole. */
function stepsFor({ name, versions, stored, forgottenUntilMs }: ComparedObject): Step[] {
  checkObjectKey(name);
  if (stored === null) throw new Error(CHANGED_IN_CASK);
  if (versions.length > IMPORTED_VERSIONS_MAX_COUNT)
    throw new Error(`it has more than ${formatNumber(IMPORTED_VERSIONS_MAX_COUNT)} versions`);
  if (versions[0]?.isLatest === false) throw new ChangedMeanwhile();
  return planObject(versions, stored, forgottenUntilMs);
}

function hasExpiredInCask(step: Step): boolean {
  const { etag, isLatest } = step.listed;
  if (etag === null) return false;
  return step.kind === "expired" || (step.kind === "keep" && isLatest && step.stored.hasExpiryMarker === true);
}
