import { CaskError } from "../../../core/errors.ts";
import { haveSameAccess } from "../../../model/buckets/restrictions.ts";
import { type BucketSettings, ignoresPublicAcls, statementsInEffect } from "../../../model/buckets/settings.ts";
import type { Action } from "../../../model/iam/policy/actions.ts";
import { applies, type Condition, type Statement } from "../../../model/iam/policy/evaluate.ts";
import type { RestoredObject } from "../../../model/objects/restore.ts";
import { ROLLBACK_OPTION } from "./restore-options.ts";

const PROTECTED = ["s3:GetObject", "s3:GetObjectVersion", "s3:DeleteObject", "s3:DeleteObjectVersion"] as const;

type GuardedObject = Omit<RestoredObject, "partBytes">;

/** The senders that meet all of these conditions. */
type Senders = readonly Condition["text"][];

/** How the access settings of a bucket differ from saved ones. */
interface Difference {
  readonly saved: readonly Statement[];
  readonly present: readonly Statement[];
  /** Whether the ACL `public-read` has an effect now that it did not have then. */
  readonly enablesAcls: boolean;
}

/** Keeps restored objects as closed as they were in the backup, in buckets whose access settings differ from it. */
export class AccessGuard {
  private readonly buckets = new Map<string, readonly Difference[]>();

  /** The objects must keep the restrictions of each of the `saved` settings. */
  add(bucket: string, saved: readonly BucketSettings[], present: BucketSettings): void {
    const differences = saved
      .filter((settings) => !haveSameAccess(settings, present))
      .map((settings) => ({
        saved: statementsInEffect(settings, bucket),
        present: statementsInEffect(present, bucket),
        enablesAcls: ignoresPublicAcls(settings) && !ignoresPublicAcls(present),
      }));
    this.buckets.set(bucket, differences);
  }

  /** Throws BAD_REQUEST if somebody could read or delete the object although the saved bucket policy denies that. */
  assertKeepsDenials(object: GuardedObject): void {
    for (const { saved, present } of this.buckets.get(object.bucket) ?? []) {
      for (const action of PROTECTED) {
        const deniedThen = sendersOf(saved, "Deny", action, object);
        const deniedNow = sendersOf(present, "Deny", action, object);
        if (areAmong(deniedThen, deniedNow)) continue;
        const advice = `add that Deny again, or restore the whole bucket with --replace or ${ROLLBACK_OPTION}`;
        const reason = `left out, because only the saved bucket policy denies ${action}`;
        throw new CaskError("BAD_REQUEST", `${reason}: ${advice}`);
      }
    }
  }

  /**
   * Whether the bucket would let anonymous clients read the object who could not in the backup. The ACL `private`
   * prevents that.
   */
  wouldPublish(object: GuardedObject): boolean {
    return (this.buckets.get(object.bucket) ?? []).some(({ saved, present, enablesAcls }) => {
      if (enablesAcls && object.acl === "public-read") return true;
      const allowedThen = sendersOf(saved, "Allow", "s3:GetObject", object);
      const allowedNow = sendersOf(present, "Allow", "s3:GetObject", object);
      const deniedNow = sendersOf(present, "Deny", "s3:GetObject", object);
      return !areAmong(allowedNow, [...allowedThen, ...deniedNow]);
    });
  }
}

/** Returns, for each statement with this effect on the object, the senders to whom it applies. */
function sendersOf(
  statements: readonly Statement[],
  effect: "Allow" | "Deny",
  action: Action,
  object: GuardedObject,
): Senders[] {
  const request = { action, bucket: object.bucket, scope: object.name, file: object };
  return statements.flatMap(({ conditions = [], ...statement }) => {
    const forAll = { ...statement, conditions: conditions.filter((each) => !isOnSender(each)) };
    const hasEffect = effect === (statement.denies ? "Deny" : "Allow");
    if (!hasEffect || !applies(forAll, request, {})) return [];
    const isOnlyForAnonymous = statement.sparesKeys || !statement.denies;
    const senders = conditions.filter(isOnSender).map(({ text }) => text);
    if (isOnlyForAnonymous) senders.push("anonymous");
    return [senders];
  });
}

function isOnSender({ conditionKey }: Condition): boolean {
  return conditionKey === "client" || conditionKey === "isSecure";
}

/**
 * Whether each sender of `some` is certainly among `all`. Conditions that are spelled differently count as unrelated.
 */
function areAmong(some: readonly Senders[], all: readonly Senders[]): boolean {
  return some.every((narrow) => all.some((wide) => wide.every((condition) => narrow.includes(condition))));
}
