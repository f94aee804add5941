import { messageOf } from "../../core/errors.ts";
import { type BucketSettings, DEFAULTS } from "../../model/buckets/settings.ts";
import { type StoredPolicy, settingsOfPolicy } from "../../model/iam/policy/bucket-policy.ts";
import { denialsIn, isCovered } from "../../model/iam/policy/statement-json.ts";
import { SWITCHED } from "../../model/objects/imports/imported-buckets.ts";
import { haveSame, SETTING_TITLES, type SettingTitle } from "../../model/objects/imports/settings.ts";
import { isRefusal } from "./destination.ts";
import { type Run, unlessRefused } from "./run.ts";
import { tryPolicy } from "./source/anonymous.ts";
import type { SourceBucket } from "./source/settings.ts";

const ACCESS_TITLES: readonly SettingTitle[] = ["public access block", "ownership controls", "policy"];

const OTHER_POLICY = "its policy in cask may allow more than that in the source";
const INCOMPLETE = "the bucket is not complete. If the last run does not complete it, set this in cask yourself";
const REFUSED =
  "the source refuses anonymous clients despite it. Objects that it refuses may have been given the ACL private in cask. To publish them, make the source serve them, and repeat the import";
const UNTESTED =
  "the source was not seen to serve anonymous clients. If the bucket is meant to be public, set it in cask after the last run";
const DENY_BINDS_ALL =
  "Take care: on MinIO, its Deny binds only anonymous clients, but a Deny that you set in cask also binds signed requests, even the root user's";

/**
 * Brings the settings of one bucket, some before its objects and some after them.
 *
 * A policy publishes, and lifecycle rules delete. While the bucket lacks versions or deletions of the source, they
 * would hit the wrong objects: a policy would publish what the source has deleted, and a rule would remove a delete
 * marker whose versions have not arrived yet. So they are set last, and only for a complete bucket. The ones from an
 * earlier run stay only while the source still has the same.
 */
export class SettingsImport {
  private readonly run: Run;
  private readonly bucket: SourceBucket;
  /** The settings in cask before this run. */
  private readonly former: BucketSettings;

  constructor(run: Run, bucket: SourceBucket, former: BucketSettings) {
    this.run = run;
    this.bucket = bucket;
    this.former = former;
  }

  /** For a switched bucket. */
  nameDifferences(): void {
    for (const title of SETTING_TITLES.filter((each) => this.differs(each)))
      this.run.problems.add(this.subjectOf(title), SWITCHED);
  }

  /** Rejects if the objects must stay out, because they could become more readable than in the source. */
  async beforeObjects(): Promise<void> {
    const { settings, unknown } = this.bucket;
    if (unknown.has("policy") && this.former.policy !== null) throw new Error(OTHER_POLICY);
    if (this.changesAccess()) await this.closePolicy();
    if (this.differs("lifecycle rules")) await this.send("lifecycle rules", DEFAULTS);

    const isLate = (title: SettingTitle) =>
      title === "policy" || title === "lifecycle rules" || (title === "default encryption" && settings.isEncrypted);
    for (const title of SETTING_TITLES.filter((each) => !isLate(each))) {
      const isSet = await this.bring(title);
      if (!isSet && ACCESS_TITLES.includes(title)) throw new Error(OTHER_POLICY);
    }
  }

  /** `publicKey`: an object that the policy makes public, if there is one. */
  async afterObjects(isComplete: boolean, publicKey: string | undefined): Promise<void> {
    const { settings } = this.bucket;
    // This is late only so that the objects keep the encryption that they have.
    if (settings.isEncrypted) await this.bring("default encryption");

    const getsRules = settings.lifecycle !== undefined && this.differs("lifecycle rules");
    if (getsRules && !isComplete) this.run.problems.add(this.subjectOf("lifecycle rules"), INCOMPLETE);
    else await this.bring("lifecycle rules");

    if (this.changesAccess() && !isComplete && !haveSame("policy", this.withDenialsOnly(), settings))
      this.run.problems.add(this.subjectOf("policy"), this.withWarningOfDeny(INCOMPLETE));
    else if (await this.confirmPolicy(publicKey)) await this.bring("policy");
  }

  /**
   * Resolves with whether cask may have the source's policy. One that it has already stays, unless the source refuses.
   */
  private async confirmPolicy(publicKey: string | undefined): Promise<boolean> {
    const { source, problems } = this.run;
    const subject = this.subjectOf("policy");
    const verdict = await problems.attempt(subject, () => tryPolicy(source, this.bucket, publicKey));
    if (verdict === undefined) return false;
    if (verdict === "applied" || (verdict === "unknown" && !this.changesAccess())) return true;
    await this.closePolicy();
    problems.add(subject, verdict === "refused" ? REFUSED : this.withWarningOfDeny(UNTESTED));
    return false;
  }

  /** `advice` tells the operator to set the policy by hand, which does not keep the meaning that it has on MinIO. */
  private withWarningOfDeny(advice: string): string {
    const changesMeaning = this.run.source.isMinio && denialsIn(this.bucket.settings.policy).length > 0;
    return changesMeaning ? `${advice}. ${DENY_BINDS_ALL}` : advice;
  }

  private async closePolicy(): Promise<void> {
    try {
      await this.send("policy", this.withDenialsOnly());
    } catch (error) {
      throw isRefusal(error) ? new Error(`${OTHER_POLICY}: ${messageOf(error)}`) : error;
    }
  }

  /** MinIO's bucket policies bind only anonymous clients, so without an Allow they need no Deny either. */
  private withDenialsOnly(): BucketSettings {
    const { name, settings } = this.bucket;
    return this.run.source.isMinio ? DEFAULTS : { ...DEFAULTS, ...policyOfDenials(name, settings, this.former) };
  }

  private changesAccess(): boolean {
    return ACCESS_TITLES.some((title) => this.differs(title));
  }

  private differs(title: SettingTitle): boolean {
    return !this.bucket.unknown.has(title) && !haveSame(title, this.former, this.bucket.settings);
  }

  /** Resolves with false if cask keeps another value. A setting that could not be read stays as it is. */
  private async bring(title: SettingTitle): Promise<boolean> {
    if (this.bucket.unknown.has(title)) return true;
    return unlessRefused(this.run, this.subjectOf(title), async () => {
      await this.send(title, this.bucket.settings);
      if (this.differs(title)) this.run.totals.settings++;
    });
  }

  private async send(title: SettingTitle, settings: BucketSettings): Promise<void> {
    const { cask, isDryRun } = this.run;
    await cask.ask({ action: "setBucket", bucket: this.bucket.name, title, settings, isDryRun });
  }

  private subjectOf(title: SettingTitle): string {
    return `the ${title} of the bucket ${this.bucket.name}`;
  }
}

/** Returns a policy that allows nothing, and denies what either of these does. */
function policyOfDenials(bucket: string, wanted: StoredPolicy, former: StoredPolicy): Partial<StoredPolicy> {
  const ofWanted = denialsIn(wanted.policy);
  const denials = [...ofWanted, ...denialsIn(former.policy).filter((denial) => !isCovered(denial, ofWanted))];
  if (denials.length === 0) return {};
  // Two policies may use the same Sid.
  const statements = denials.map((denial) => ({ ...denial, Sid: undefined }));
  return settingsOfPolicy(JSON.stringify({ Version: "2012-10-17", Statement: statements }), bucket);
}
