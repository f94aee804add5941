import { haveSameAccess } from "../../buckets/restrictions.ts";
import { type BucketSettings, statementsInEffect } from "../../buckets/settings.ts";
import { CaskError } from "../../core/errors.ts";
import type { Action } from "../../iam/policy/actions.ts";
import { applies, type Condition, type Statement } from "../../iam/policy/evaluate.ts";
import type { RestoredObject } from "../../objects/restore.ts";

const PROTECTED = ["s3:GetObject", "s3:GetObjectVersion", "s3:DeleteObject", "s3:DeleteObjectVersion"] as const;

/** The senders that meet all of these conditions. */
type Senders = readonly Condition["text"][];

/** Keeps restored objects as closed as they were in the backup, in buckets whose access settings differ from it. */
export class AccessGuard {
  private readonly buckets = new Map<string, Record<"saved" | "present", readonly Statement[]>>();
  private readonly noted = new Set<string>();
  private readonly onNote: (text: string) => void;

  constructor(onNote: (text: string) => void) {
    this.onNote = onNote;
  }

  add(bucket: string, saved: BucketSettings, present: BucketSettings): void {
    if (haveSameAccess(saved, present)) return;
    this.buckets.set(bucket, {
      saved: statementsInEffect(saved, bucket),
      present: statementsInEffect(present, bucket),
    });
  }

  /** Returns the object, with the ACL `private` if it would become public. Throws if it would lose a Deny. */
  protect(object: RestoredObject): RestoredObject {
    const { bucket, name: scope } = object;
    const { saved, present } = this.buckets.get(bucket) ?? {};
    if (!saved || !present) return object;
    const sendersOf = (statements: readonly Statement[], effect: "Allow" | "Deny", action: Action): Senders[] =>
      statements.flatMap(({ conditions = [], ...statement }) => {
        const forAll = { ...statement, conditions: conditions.filter((each) => !isOnSender(each)) };
        const hasEffect = effect === (statement.denies ? "Deny" : "Allow");
        if (!hasEffect || !applies(forAll, { action, bucket, scope, file: object }, {})) return [];
        const isOnlyForAnonymous = statement.sparesKeys || !statement.denies;
        const senders = conditions.filter(isOnSender).map(({ text }) => text);
        if (isOnlyForAnonymous) senders.push("anonymous");
        return [senders];
      });
    const lifted = PROTECTED.find(
      (action) => !covers(sendersOf(present, "Deny", action), sendersOf(saved, "Deny", action)),
    );
    if (lifted) {
      const advice = "add that Deny again, or restore the whole bucket with --replace";
      throw new CaskError("BAD_REQUEST", `left out, because only the saved bucket policy denies ${lifted}: ${advice}`);
    }
    const harmless = [...sendersOf(saved, "Allow", "s3:GetObject"), ...sendersOf(present, "Deny", "s3:GetObject")];
    if (covers(harmless, sendersOf(present, "Allow", "s3:GetObject"))) return object;
    if (!this.noted.has(bucket))
      this.onNote(`${bucket}: objects that were not public, such as ${scope}, get the ACL private`);
    this.noted.add(bucket);
    return { ...object, acl: "private" };
  }
}

function isOnSender({ conditionKey }: Condition): boolean {
  return conditionKey === "client" || conditionKey === "isSecure";
}

/** Whether each sender of `some` is certainly among `all`. Conditions that are spelled differently count as unrelated. */
function covers(all: readonly Senders[], some: readonly Senders[]): boolean {
  return some.every((narrow) => all.some((wide) => wide.every((condition) => narrow.includes(condition))));
}
