import type { GrantedRight } from "../../../core/grants.ts";

interface Group {
  /** The permission that grants these actions. `configure` means `write`, or `admin` in a build cache space. */
  readonly right: GrantedRight | "configure";
  /**
   * What the actions apply to. `file` is an object. `part` is a bucket, but a permission for one of its prefixes is
   * enough.
   */
  readonly on: "file" | "part" | "bucket";
  readonly actions: readonly string[];
}

/** Every action, with the permission that grants it. Policies can't name the `cask:` actions. */
const GROUPS = [
  {
    right: "read",
    on: "file",
    actions: [
      "s3:GetObject",
      "s3:GetObjectVersion",
      "s3:GetObjectAttributes",
      "s3:GetObjectVersionAttributes",
      "s3:GetObjectAcl",
      "s3:GetObjectVersionAcl",
      "s3:GetObjectTagging",
      "s3:GetObjectVersionTagging",
      "s3:GetObjectRetention",
      "s3:GetObjectLegalHold",
      "s3:ListMultipartUploadParts",
    ],
  },
  {
    right: "write",
    on: "file",
    actions: [
      "s3:PutObject",
      "s3:DeleteObject",
      "s3:DeleteObjectVersion",
      "s3:PutObjectAcl",
      "s3:PutObjectVersionAcl",
      "s3:PutObjectTagging",
      "s3:PutObjectVersionTagging",
      "s3:DeleteObjectTagging",
      "s3:DeleteObjectVersionTagging",
      "s3:PutObjectRetention",
      "s3:PutObjectLegalHold",
      "s3:AbortMultipartUpload",
    ],
  },
  { right: "admin", on: "file", actions: ["s3:BypassGovernanceRetention"] },
  {
    right: "read",
    on: "part",
    actions: [
      "s3:ListBucket",
      "s3:ListBucketVersions",
      "s3:ListBucketMultipartUploads",
      "s3:GetBucketLocation",
      "s3:GetBucketVersioning",
      "s3:GetBucketObjectLockConfiguration",
      "s3:ListenBucketNotification",
    ],
  },
  { right: "write", on: "part", actions: ["s3:CreateBucket"] },
  {
    right: "read",
    on: "bucket",
    actions: [
      "s3:ListAllMyBuckets",
      "s3:GetBucketAcl",
      "s3:GetBucketCORS",
      "s3:GetBucketPolicy",
      "s3:GetBucketPolicyStatus",
      "s3:GetBucketPublicAccessBlock",
      "s3:GetBucketOwnershipControls",
      "s3:GetBucketTagging",
      "s3:GetBucketNotification",
      "s3:GetEncryptionConfiguration",
      "s3:GetLifecycleConfiguration",
      "s3:GetBucketRequestPayment",
      "s3:GetBucketLogging",
      "s3:GetAccelerateConfiguration",
      "s3:GetBucketWebsite",
      "s3:GetReplicationConfiguration",
      "cask:ReadBlob",
      "cask:Inspect",
      "cask:ReadMetrics",
    ],
  },
  {
    right: "configure",
    on: "bucket",
    actions: [
      "s3:DeleteBucket",
      "s3:ForceDeleteBucket",
      "s3:PutBucketAcl",
      "s3:PutBucketCORS",
      "s3:PutBucketPolicy",
      "s3:DeleteBucketPolicy",
      "s3:PutBucketPublicAccessBlock",
      "s3:PutBucketOwnershipControls",
      "s3:PutBucketTagging",
      "s3:PutBucketNotification",
      "s3:PutEncryptionConfiguration",
      "s3:PutLifecycleConfiguration",
      "s3:PutBucketVersioning",
      "s3:PutBucketObjectLockConfiguration",
    ],
  },
  { right: "write", on: "bucket", actions: ["cask:WriteBlob"] },
  { right: "admin", on: "bucket", actions: ["cask:Administer"] },
] as const satisfies readonly Group[];

export type Action = (typeof GROUPS)[number]["actions"][number];

export const ACTIONS: readonly Action[] = GROUPS.flatMap(({ actions }) => [...actions]);

const GROUP_OF = new Map<Action, Group>(
  GROUPS.flatMap((group) => group.actions.map((action) => [action, group] as const)),
);

export function groupOf(action: Action): Pick<Group, "right" | "on"> {
  return GROUP_OF.get(action) as Group;
}

export const LISTS: ReadonlySet<Action> = new Set([
  "s3:ListenBucketNotification",
  "s3:ListBucket",
  "s3:ListBucketVersions",
  "s3:ListBucketMultipartUploads",
]);

const OF_VERSION = new Map(
  ACTIONS.filter((action) => action.includes("ObjectVersion")).map((action) => [action.replace("Version", ""), action]),
);

/** Returns the action's variant for versions if the request has a version id. */
export function withVersion(action: Action, id: string | undefined): Action {
  return (id !== undefined && OF_VERSION.get(action)) || action;
}

/**
 * What a statement with this action applies to. A Deny includes the versions, because the current one is among them.
 */
export function includedIn(action: Action, denies: boolean): Action[] {
  const same: Action[] = [action];
  if (action === "s3:GetObject" || action === "s3:GetObjectVersion") same.push(`${action}Attributes`);
  if (!denies) return same;
  return action === "s3:ListBucket"
    ? [action, "s3:ListBucketVersions"]
    : same.flatMap((each) => [each, withVersion(each, "")]);
}
