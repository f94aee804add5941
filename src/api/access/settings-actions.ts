import type { Action } from "../../model/iam/policy/actions.ts";

/** The actions that each form of `?settings=<topic>` needs: those of the S3 operations that make the same change. */
export const SETTINGS_ACTIONS = {
  access: ["s3:PutBucketPolicy", "s3:DeleteBucketPolicy", "s3:PutBucketAcl"],
  policy: ["s3:PutBucketPolicy"],
  "delete-policy": ["s3:DeleteBucketPolicy"],
  block: ["s3:PutBucketPublicAccessBlock"],
  ownership: ["s3:PutBucketOwnershipControls"],
  cors: ["s3:PutBucketCORS"],
  versioning: ["s3:PutBucketVersioning"],
  lock: ["s3:PutBucketObjectLockConfiguration"],
  encryption: ["s3:PutEncryptionConfiguration"],
  lifecycle: ["s3:PutLifecycleConfiguration"],
  expiry: ["s3:PutLifecycleConfiguration"],
  cache: ["s3:PutLifecycleConfiguration"],
  quota: ["cask:Administer"],
  notifications: ["s3:PutBucketNotification"],
  tags: ["s3:PutBucketTagging"],
} as const satisfies Record<string, readonly Action[]>;

export type SettingsTopic = keyof typeof SETTINGS_ACTIONS;

export function topicNamed(name: string | null): SettingsTopic | undefined {
  return Object.hasOwn(SETTINGS_ACTIONS, name ?? "") ? (name as SettingsTopic) : undefined;
}
