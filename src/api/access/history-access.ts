import { hash } from "node:crypto";
import { type AccessKey, administersAll } from "../../core/access-key.ts";
import { ANY_PREFIX, grantsOf } from "../../core/grants.ts";
import type { DeletedBucket, DeletedBuckets } from "../../model/buckets/deleted-buckets.ts";
import { statementsOfPolicy } from "../../model/iam/policy/bucket-policy.ts";
import { evaluate, type Question, type Statement } from "../../model/iam/policy/evaluate.ts";
import type { StoredKeys } from "../../model/iam/stored-keys.ts";
import type { ObjectVersion, Version } from "../../model/metadata/object-version.ts";
import type { Caller } from "./caller.ts";

const FINGERPRINT_CHARS = 16;
const READING = ["s3:GetObjectVersion", "s3:ListBucketVersions", "s3:ListBucket"] as const;

export interface HistoryAccessOptions {
  readonly deleted: Pick<DeletedBuckets, "ownerOf">;
  readonly stored: Pick<StoredKeys, "usable" | "idOf" | "policyTexts">;
  /** Returns the access keys of CASK_ACCESS_KEYS. */
  readonly configured: () => readonly AccessKey[];
  readonly statementsOf: (key: AccessKey) => readonly Statement[];
}

/**
 * Guards the history of deleted buckets, in addition to the usual authorization. Permissions name buckets, so one that
 * was granted after the deletion means the next bucket of that name, and must not open the history.
 */
export class HistoryAccess {
  private readonly options: HistoryAccessOptions;

  constructor(options: HistoryAccessOptions) {
    this.options = options;
  }

  /** Returns `DeletedBucket.readers` for a bucket that is about to be deleted. */
  readersOf(bucket: string): string[] {
    const { configured, stored, statementsOf } = this.options;
    const reads = (key: AccessKey) => {
      const sources = { key: statementsOf(key), anonymous: [], bucket: [] };
      return READING.some(
        (action) =>
          evaluate(sources, { action, bucket, scope: ANY_PREFIX }, { isSecure: true, client: "some" }).isAllowed,
      );
    };
    return [...configured(), ...stored.usable].filter(reads).map((key) => this.fingerprintOf(key));
  }

  /** Returns a test for the versions that a listing must leave out. The test throws DONT_KNOW. */
  hiddenFrom(caller: Caller): (version: Version) => boolean {
    const known = new Map<DeletedBucket, boolean>();
    return (version) => {
      const deleted = this.options.deleted.ownerOf(version);
      if (!deleted || isAdministrator(caller)) return false;
      const isHidden =
        known.get(deleted) ??
        !this.allows(caller, deleted, { action: "s3:ListBucketVersions", bucket: version.bucket });
      known.set(deleted, isHidden);
      return isHidden;
    };
  }

  /** Whether the caller may read a version that may belong to a deleted bucket. Throws DONT_KNOW if that is unknown. */
  mayRead(caller: Caller, version: ObjectVersion): boolean {
    const deleted = this.options.deleted.ownerOf(version);
    return (
      !deleted ||
      this.allows(caller, deleted, { action: "s3:GetObjectVersion", bucket: version.bucket, scope: version.name })
    );
  }

  /** Nobody can edit a deleted bucket's policy, so administrators may restore past it. The policy returns too. */
  mayRestore(caller: Caller, version: ObjectVersion): boolean {
    return isAdministrator(caller) || this.mayRead(caller, version);
  }

  private allows(
    caller: Caller,
    { readers, settings }: DeletedBucket,
    question: Question & { bucket: string },
  ): boolean {
    if (this.options.configured().length === 0) return true;
    if (!isAdministrator(caller) && !(caller.key && readers.includes(this.fingerprintOf(caller.key)))) return false;
    const sources = { key: [], anonymous: [], bucket: statementsOfPolicy(settings, question.bucket) };
    return !evaluate(sources, question, caller.conditionValues).statement?.denies;
  }

  /** Returns a digest that changes with the identity or the permissions of an access key. */
  private fingerprintOf(key: AccessKey): string {
    const { stored } = this.options;
    const policies = key.policies?.map((name) => [name, stored.policyTexts.get(name)]);
    const grants = grantsOf(key).map(({ bucket, prefix, right }) => [bucket, prefix, right]);
    return hash(
      "sha256",
      JSON.stringify([key.name, stored.idOf(key.name), grants, policies, key.account?.policy]),
      "base64url",
    ).slice(0, FINGERPRINT_CHARS);
  }
}

export function isAdministrator({ key }: Caller): boolean {
  return key !== null && administersAll(key);
}
