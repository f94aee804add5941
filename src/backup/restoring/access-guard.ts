import { haveSameAccess } from "../../buckets/restrictions.ts";
import { type BucketSettings, statementsInEffect } from "../../buckets/settings.ts";
import { CaskError } from "../../core/errors.ts";
import { evaluate, type Statement } from "../../iam/policy/evaluate.ts";
import type { RestoredObject } from "../../objects/restore.ts";

const PROTECTED = ["s3:GetObject", "s3:GetObjectVersion", "s3:DeleteObject", "s3:DeleteObjectVersion"] as const;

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
    // Conditions on the sender are tried both ways.
    const decisions = (action: (typeof PROTECTED)[number]) =>
      (["some", undefined] as const).map((client) => {
        const decide = (statements: readonly Statement[]) =>
          evaluate(
            { key: [], anonymous: [], bucket: statements },
            { action, bucket, scope, file: object },
            { isSecure: true, client },
          );
        return { before: decide(saved), after: decide(present) };
      });
    const lifted = PROTECTED.find((action) =>
      decisions(action).some(({ before, after }) => before.statement?.denies && !after.statement?.denies),
    );
    if (lifted) {
      const advice = "add that Deny again, or restore the whole bucket with --replace";
      throw new CaskError("BAD_REQUEST", `left out, because only the saved bucket policy denies ${lifted}: ${advice}`);
    }
    if (decisions("s3:GetObject").every(({ before, after }) => before.isAllowed || !after.isAllowed)) return object;
    if (!this.noted.has(bucket))
      this.onNote(`${bucket}: objects that were not public, such as ${scope}, get the ACL private`);
    this.noted.add(bucket);
    return { ...object, acl: "private" };
  }
}
