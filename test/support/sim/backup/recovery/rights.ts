/** Reads from the lines of a state who may do what. Secrets and policies must be decrypted, as `restorable` returns them. */

import { hashesIn, isVersion, type Saved, type SavedObject } from "../../../../../src/cli/backup/lines.ts";
import { accessSettingsOf } from "../../../../../src/model/buckets/restrictions.ts";
import { type BucketSettings, DEFAULTS, statementsInEffect } from "../../../../../src/model/buckets/settings.ts";
import { evaluate, type Statement } from "../../../../../src/model/iam/policy/evaluate.ts";
import { Pattern } from "../../../../../src/model/iam/policy/pattern.ts";

const OBJECT_ACTIONS = ["s3:GetObject", "s3:GetObjectVersion", "s3:PutObject", "s3:DeleteObject"] as const;

const CLIENTS: Readonly<Record<string, readonly Statement[]>> = {
  anybody: [],
  "a key": [{ label: "everything", actions: new Set(OBJECT_ACTIONS), resources: [Pattern.read("*")] }],
};

export class Rights {
  /** Keys and policies, by the words with which a restore names them. */
  readonly iam = new Map<string, object>();
  readonly policiesOfKeys = new Map<string, readonly string[]>();
  readonly buckets = new Map<string, BucketSettings>();
  readonly objects = new Map<string, SavedObject>();
  /** The content and the ACL of each version, the latest first. */
  readonly histories = new Map<string, string[]>();

  constructor(lines: readonly Saved[]) {
    for (const line of lines) {
      if (line.kind === "bucket") this.buckets.set(line.bucket, line.settings);
      if (line.kind === "policy") this.iam.set(`the policy ${line.accessPolicy.name}`, line.accessPolicy.sealed);
      if (line.kind === "accessKey") {
        const { name, sealed, right, buckets, policies = [], isDisabled, endsMs, account } = line.accessKey;
        const what = `the access key ${name}`;
        this.iam.set(what, { sealed, right, buckets, policies, isDisabled, endsMs, parent: account?.parent });
        this.policiesOfKeys.set(what, this.policiesOfKeys.get(`the access key ${account?.parent}`) ?? policies);
      }
      if (!isVersion(line)) continue;
      const path = `${line.file.bucket}/${line.file.name}`;
      if (line.kind === "current") this.objects.set(path, line);
      const version = line.kind === "deleteMarker" ? "marker" : `${hashesIn(line)} ${line.file.acl}`;
      this.histories.set(path, [...(this.histories.get(path) ?? []), version]);
    }
  }

  accessOf(bucket: string) {
    return JSON.parse(JSON.stringify(accessSettingsOf(this.buckets.get(bucket) ?? DEFAULTS)));
  }

  contentOf(path: string): string | undefined {
    const object = this.objects.get(path);
    return object && hashesIn(object).join();
  }

  /** Whether an anonymous client could read this object if the state had it. */
  wouldPublish({ file }: SavedObject): boolean {
    const { bucket, name: scope, acl } = file;
    const statements = statementsInEffect(this.buckets.get(bucket) ?? DEFAULTS, bucket);
    const request = { action: "s3:GetObject", bucket, scope, file: { acl } } as const;
    return evaluate({ key: [], anonymous: [], bucket: statements }, request, { isSecure: true }).isAllowed;
  }

  publishes(path: string): boolean {
    const object = this.objects.get(path);
    return object !== undefined && this.wouldPublish(object);
  }

  /**
   * What the bucket's settings and the object's ACL let an anonymous client do to an object, and what they don't deny
   * to a key that may do everything.
   */
  permissionsOn(path: string): string[] {
    const { bucket, name: scope, acl } = (this.objects.get(path) as SavedObject).file;
    const statements = statementsInEffect(this.buckets.get(bucket) ?? DEFAULTS, bucket);
    const permissions: string[] = [];
    for (const [who, key] of Object.entries(CLIENTS)) {
      for (const action of OBJECT_ACTIONS) {
        for (const isSecure of [true, false]) {
          const request = { action, bucket, scope, file: { acl } };
          const { isAllowed } = evaluate({ key, anonymous: [], bucket: statements }, request, { isSecure });
          if (isAllowed) permissions.push(`${action} by ${who} over ${isSecure ? "HTTPS" : "HTTP"}`);
        }
      }
    }
    return permissions;
  }

  /** All that two clusters must have in common after the same restores. */
  get summary() {
    return { iam: this.iam, buckets: this.buckets, histories: this.histories };
  }
}
