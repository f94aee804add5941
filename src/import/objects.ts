import { forEachOf } from "../core/async/concurrently.ts";
import { Semaphore } from "../core/async/semaphore.ts";
import { CaskError, hasCode } from "../core/errors.ts";
import { formatNumber } from "../core/format.ts";
import { MIB } from "../core/limits.ts";
import { importedId } from "../metadata/foreign-ids.ts";
import { checkObjectKey } from "../metadata/object-key.ts";
import type { Order } from "../metadata/object-version.ts";
import { encodeOrder } from "../metadata/store/codec.ts";
import { CHANGED_IN_CASK, IMPORTED_VERSIONS_MAX_COUNT } from "../metadata/store/versions/imported.ts";
import { type Attributes, LOOKUP_MAX_COUNT, type StoredVersion } from "../protocol/import.ts";
import { versionIn } from "../protocol/restore-line.ts";
import { isRefusal } from "./destination.ts";
import { expiryMsInSource } from "./expiry.ts";
import type { Inventory } from "./inventory.ts";
import { haveSameAttributes, planObject, type Step } from "./plan.ts";
import { bringDeletion, type Run, subjectOf } from "./run.ts";
import { SourceError } from "./source/connection.ts";
import { type ListedObject, type ListedVersion, listAgain, listObjects } from "./source/listing.ts";
import type { SourceBucket } from "./source/settings.ts";
import { ChangedMeanwhile, SourceVersion } from "./source/version.ts";
import { transfer } from "./transfer.ts";

/** Small objects share their syncs. Large ones need buffers on both sides. */
const CONCURRENCY = 32;
const LARGE_CONCURRENCY = 4;
const LARGE_MIN_BYTES = MIB;

const ATTEMPTS_COUNT = 3;

/** After so many failures in a row, the source is taken to be down. */
const FAILURES_MAX_COUNT = 50;

interface ComparedObject extends ListedObject {
  /** Null if a client has written the object in cask. */
  readonly stored: readonly StoredVersion[] | null;
  readonly forgottenUntilMs: number;
}

interface Outcome {
  readonly imported: Set<ListedVersion>;
  readonly failures: { readonly subject: string; readonly error: unknown }[];
}

/** Brings the missing and changed versions of one bucket, and notes in the inventory what the source has listed. */
export class ObjectImport {
  private readonly run: Run;
  private readonly bucket: SourceBucket;
  private readonly inventory: Inventory;
  /** False in a dry run for a bucket that was never imported. */
  private readonly isClaimed: boolean;
  private readonly largeTransfers = new Semaphore("large transfers", LARGE_CONCURRENCY, CONCURRENCY);
  private failureCount = 0;

  constructor(run: Run, bucket: SourceBucket, inventory: Inventory, isClaimed: boolean) {
    this.run = run;
    this.bucket = bucket;
    this.inventory = inventory;
    this.isClaimed = isClaimed;
  }

  /** Rejects unless the whole bucket was listed. */
  importAll(): Promise<void> {
    return forEachOf(this.comparedObjects(), CONCURRENCY, (object) => this.importObject(object));
  }

  private async *comparedObjects(): AsyncGenerator<ComparedObject> {
    const batches = this.comparedBatches();
    for (let batch = await batches.next(); !batch.done; ) {
      // The next batch is fetched meanwhile, so that transfers don't wait for the listing.
      const next = batches.next();
      next.catch(() => undefined); // it is thrown in its turn
      yield* batch.value;
      batch = await next;
    }
  }

  private async *comparedBatches(): AsyncGenerator<ComparedObject[]> {
    for await (const page of listObjects(this.run.source, this.bucket)) {
      while (page.length > 0) yield this.compare(page.splice(0, LOOKUP_MAX_COUNT));
    }
  }

  private async compare(listed: readonly ListedObject[]): Promise<ComparedObject[]> {
    if (!this.isClaimed) return listed.map((object) => ({ ...object, stored: [], forgottenUntilMs: -1 }));
    const names = listed.map(({ name }) => name);
    const { objects, forgottenUntilMs } = await this.run.cask.ask({
      action: "lookUp",
      bucket: this.bucket.name,
      names,
    });
    return listed.map((object, i) => ({ ...object, stored: objects[i] ?? null, forgottenUntilMs }));
  }

  private async importObject(first: ComparedObject): Promise<void> {
    const { source, totals, problems } = this.run;
    let object = first;
    let outcome = await this.attempt(object);
    for (
      let count = 1;
      count < ATTEMPTS_COUNT && outcome.failures.some(({ error }) => maySucceedLater(error));
      count++
    ) {
      const [again] = await this.compare([await listAgain(source, this.bucket, object.name)]);
      object = again as ComparedObject;
      outcome = await this.attempt(object);
    }
    totals.listed += object.versions.length;
    for (const version of object.versions) this.inventory.addListed(version, outcome.imported.has(version));
    for (const { subject, error } of outcome.failures) problems.add(subject, error);

    const hasFailed = outcome.failures.some(({ error }) => error instanceof SourceError && error.isTemporary);
    this.failureCount = hasFailed ? this.failureCount + 1 : 0;
    if (this.failureCount >= FAILURES_MAX_COUNT) throw new Error("the source keeps failing");
  }

  private async attempt(object: ComparedObject): Promise<Outcome> {
    const outcome: Outcome = { imported: new Set(), failures: [] };
    let steps: Step[] = [];
    try {
      steps = stepsFor(object);
    } catch (error) {
      outcome.failures.push({ subject: `${this.bucket.name}/${object.name}`, error });
    }
    for (const step of steps) {
      try {
        if (await this.carryOut(step)) outcome.imported.add(step.listed);
        if (hasExpiredInCask(step)) await this.assertExpiredInSource(step.listed, object);
      } catch (error) {
        if (error instanceof CaskError && !isRefusal(error)) throw error;
        outcome.failures.push({ subject: subjectOf(this.bucket.name, step.listed), error });
        // Without the current version, an older one would take its place.
        if (step.listed.isLatest && step.kind !== "keep") break;
      }
    }
    return outcome;
  }

  /** Resolves with whether cask has the version now. */
  private async carryOut(step: Step): Promise<boolean> {
    const { run } = this;
    if (step.kind === "refuse") throw new Error(step.reason);
    if (step.kind === "expired") return false;
    const version = new SourceVersion(run.source, this.bucket, step.listed);
    const subject = subjectOf(this.bucket.name, step.listed);
    const attributes = await version.attributes((grants) =>
      run.problems.add(`the ACL of ${subject}`, `cask can't keep ${grants}`),
    );
    if (step.kind === "keep") {
      // MinIO also lists no tags if the access key may not read them.
      const losesTags = step.stored.attributes.tags && !attributes.tags;
      await this.update(step.stored, losesTags ? { ...attributes, tags: await version.tags() } : attributes);
      return true;
    }
    const copy = () => this.copy(version, step.order, attributes);
    if (step.isDeletion) return (await bringDeletion(run, subject, copy)) && run.deletes;
    await (step.listed.sizeBytes < LARGE_MIN_BYTES ? copy() : this.largeTransfers.run(copy));
    return true;
  }

  /** After an earlier run, other tags or rules may have saved the version in the source, while cask let it expire. */
  private async assertExpiredInSource(listed: ListedVersion, { versions }: ListedObject): Promise<void> {
    const { source, clock } = this.run;
    const attributes = listed.attributes ?? { tags: await new SourceVersion(source, this.bucket, listed).tags() };
    const rules = this.bucket.settings.lifecycle?.rules ?? [];
    const newer = versions.slice(0, versions.indexOf(listed));
    if (expiryMsInSource(rules, listed, attributes, newer) > clock.wallMs())
      throw new Error("it has expired in cask, but the source keeps it: copy it with rclone after the last run");
  }

  private async update(stored: StoredVersion, attributes: Attributes): Promise<void> {
    const { cask, isDryRun, totals } = this.run;
    if (haveSameAttributes(stored.attributes, attributes)) return;
    if (!isDryRun) await cask.ask({ action: "amendVersion", bucket: this.bucket.name, id: stored.id, attributes });
    totals.updated++;
  }

  private async copy(source: SourceVersion, order: Order, attributes: Attributes): Promise<void> {
    const { cask, isDryRun, totals } = this.run;
    const { name, versionId, modifiedMs, etag, sizeBytes } = source.listed;
    const bucket = this.bucket.name;
    const version = versionIn({
      id: importedId({ bucket, name }, versionId),
      foreignId: versionId,
      isVersioned: this.bucket.settings.versioning && versionId !== "null",
      shownMs: modifiedMs,
      order: encodeOrder(order),
    });
    if (etag !== null) await transfer(this.run, source, version, attributes);
    else if (!isDryRun) await cask.ask({ action: "putMarker", bucket, name, version });
    totals.copied++;
    totals.copiedBytes += sizeBytes;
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

function maySucceedLater(error: unknown): boolean {
  const isBroken = error instanceof SourceError && error.status === null;
  return isBroken || error instanceof ChangedMeanwhile || hasCode(error, "KEY_MISMATCH");
}
