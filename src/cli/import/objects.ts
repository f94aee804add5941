import { LOOKUP_MAX_COUNT } from "../../api/schemas/import.ts";
import { forEachOf } from "../../core/async/concurrently.ts";
import { formatCount } from "../../core/format.ts";
import { expiryMsInSource } from "./expiry.ts";
import type { Inventory } from "./inventory.ts";
import { type Run, SwitchedMeanwhile } from "./run.ts";
import { isUnderPolicy } from "./source/anonymous.ts";
import { SourceError } from "./source/connection.ts";
import { type ListedObject, listAgain, listObjects } from "./source/listing.ts";
import { isBucketAbsent } from "./source/server.ts";
import type { SourceBucket } from "./source/settings.ts";
import { ChangedMeanwhile } from "./source/version.ts";
import { Unverified } from "./transfer.ts";
import { CONCURRENCY, type ComparedObject, type Mode, type Outcome, VersionImport } from "./versions.ts";

const ATTEMPTS_COUNT = 3;

/** After so many failures in a row, the source is asked whether it still responds. */
const FAILURES_MAX_COUNT = 50;

const UNSERVED = "the source lists it, but does not serve it under this key. If its name is not UTF-8, rename it there";

/** Goes through the objects of one bucket, so that each arrives or is named, and notes them in the inventory. */
export class ObjectImport {
  private readonly run: Run;
  private readonly bucket: SourceBucket;
  private readonly inventory: Inventory;
  private readonly mode: Mode;
  private readonly versions: VersionImport;
  private failureCount = 0;
  /** The versions that the source's lifecycle rules should have deleted by now. */
  private overdueCount = 0;
  private publicSample: { readonly name: string; readonly isPrivate: boolean } | undefined;

  constructor(run: Run, bucket: SourceBucket, inventory: Inventory, mode: Mode) {
    this.run = run;
    this.bucket = bucket;
    this.inventory = inventory;
    this.mode = mode;
    this.versions = new VersionImport(run, bucket, mode);
  }

  /** An object that the bucket's policy covers. If possible, it is one that the source has not refused to publish. */
  get publicKey(): string | undefined {
    return this.publicSample?.name;
  }

  /** Rejects unless the whole bucket was listed. */
  async importAll(): Promise<void> {
    await forEachOf(this.comparedObjects(), CONCURRENCY, (object) => this.importObject(object));
    if (this.inventory.hasUnserved()) await this.nameUnserved();
    if (this.overdueCount > 0 && this.mode.kind !== "add") {
      const versions = formatCount(this.overdueCount, "version");
      this.run.print(`Note: the lifecycle rules of the bucket ${this.bucket.name} let ${versions} expire at once`);
    }
  }

  private async *comparedObjects(): AsyncGenerator<ComparedObject> {
    const batches = this.comparedBatches();
    for (let batch = await batches.next(); !batch.done;) {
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
    if (this.mode.kind === "forecast") return listed.map((object) => ({ ...object, stored: [], forgottenUntilMs: -1 }));
    const { objects, forgottenUntilMs, isSwitched } = await this.run.cask.ask({
      action: "lookUp",
      bucket: this.bucket.name,
      names: listed.map(({ name }) => name),
    });
    if (isSwitched && this.mode.kind === "mirror") throw new SwitchedMeanwhile();
    return listed.map((object, i) => ({ ...object, stored: objects[i] ?? null, forgottenUntilMs }));
  }

  private async importObject(first: ComparedObject): Promise<void> {
    let object = first;
    let outcome = await this.versions.importAll(object);
    for (let count = 1; count < ATTEMPTS_COUNT && maySucceedLater(outcome); count++) {
      const [again] = await this.compare([await listAgain(this.run.source, this.bucket, object.name)]);
      object = again as ComparedObject;
      outcome = await this.versions.importAll(object);
    }
    if (object.versions.length === 0) this.inventory.addUnserved(object.name);
    this.account(object, outcome);
    await this.assertSourceResponds(outcome);
  }

  private account({ name, versions }: ListedObject, { imported, failures, lacksDeletion }: Outcome): void {
    const { totals, problems, clock } = this.run;
    totals.listed += versions.length;
    for (const version of versions) this.inventory.addListed(version, imported.has(version));
    for (const { subject, error } of failures) problems.add(subject, error);
    if (failures.length > 0 || lacksDeletion) this.inventory.addIncomplete(name);

    const rules = this.bucket.settings.lifecycle?.rules ?? [];
    for (const [position, version] of versions.entries()) {
      const attributes = imported.get(version);
      if (!attributes || version.etag === null) continue;
      if (expiryMsInSource(rules, versions, position, attributes) <= clock.wallMs()) this.overdueCount++;
      const needsSample = position === 0 && this.publicSample?.isPrivate !== false;
      if (needsSample && isUnderPolicy(this.bucket, name))
        this.publicSample = { name, isPrivate: attributes.acl === "private" };
    }
  }

  /**
   * Many failures in a row may be one damaged folder, after which intact objects follow. Rejects if the source is down.
   */
  private async assertSourceResponds({ failures }: Outcome): Promise<void> {
    const hasFailed = failures.some(({ error }) => error instanceof SourceError && error.isTemporary);
    this.failureCount = hasFailed ? this.failureCount + 1 : 0;
    if (this.failureCount < FAILURES_MAX_COUNT) return;
    this.failureCount = 0;
    if (await isBucketAbsent(this.run.source, this.bucket.name)) throw new Error("the source has just deleted it");
  }

  /**
   * An object that is not found under its listed key may just have been deleted. But it looks the same if the source
   * lists it under a wrong key, as a gateway does with a file name that is not UTF-8. Only another listing tells them
   * apart.
   */
  private async nameUnserved(): Promise<void> {
    for await (const page of listObjects(this.run.source, this.bucket)) {
      for (const object of page.filter(({ name }) => this.inventory.isUnserved(name))) {
        const failures = [{ subject: `${this.bucket.name}/${object.name}`, error: UNSERVED }];
        this.account(object, { imported: new Map(), failures, lacksDeletion: false });
      }
    }
  }
}

function maySucceedLater({ failures }: Outcome): boolean {
  return failures.some(({ error }) => {
    const isBroken = error instanceof SourceError && error.status === null;
    return isBroken || error instanceof ChangedMeanwhile || error instanceof Unverified;
  });
}
