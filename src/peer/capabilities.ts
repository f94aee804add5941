import type { Header, Role } from "./replication-protocol.ts";

/** One observation of a peer. Its gossiped version and its stored role are known even while it is down. */
export type Evidence = { readonly header: Header | undefined } | { readonly version: string } | { readonly role: Role };

/** The evidence that rules a capability out: a header without this field, one of these versions, or this role. */
type Exclusions = { readonly field?: keyof Header; readonly versions?: RegExp; readonly role?: Role };

const BEFORE_0_4 = /^0\.[0-3]\./;

const CAPABILITIES = {
  /** Can be a member at all. Version 0.1 would ignore quotas and stored keys, and undo changes of tags and ACLs. */
  membership: { versions: /^0\.1\./ },
  /** Keeps noncurrent versions and deleted objects as long as the bucket's settings say. */
  versioning: { role: "older" },
  /** Understands version vectors in which one mark replaces series of changes that all members have. */
  retiredSeries: { field: "answers" },
  /** Merges versions that were re-encrypted in place. */
  rewrites: { field: "hasRewrites", role: "older" },
  /** Tells voters from learners, which copy the metadata but count for no quorum. */
  learners: { field: "seats" },
  notifications: { field: "hasEvents", versions: BEFORE_0_4, role: "older" },
  /** Enforces a whole bucket policy. An unknown version might ignore a Deny. Go nodes serve no objects. */
  bucketPolicies: { versions: new RegExp(`${BEFORE_0_4.source}|^$`) },
  /** Decides conditional updates of records. */
  recordUpdates: { versions: /^0\.[0-5]\.|^$/, role: "older" },
  /** Removes the leftovers of uploads as soon as any node has done so. */
  leftoverHorizon: { versions: /^0\.[0-5]\./, role: "older" },
  /** Notices missing replicas without waiting for its next periodic comparison. */
  promptRepair: { versions: BEFORE_0_4 },
} satisfies Record<string, Exclusions>;

export type Capability = keyof typeof CAPABILITIES;

/** Whether the evidence rules the capability out. `Replicator.nodesLacking` checks all evidence about all nodes. */
export function lacks(capability: Capability, evidence: Evidence): boolean {
  const { field, versions, role }: Exclusions = CAPABILITIES[capability];
  if ("header" in evidence) return field !== undefined && !evidence.header?.[field];
  return "role" in evidence ? evidence.role === role : (versions?.test(evidence.version) ?? false);
}

/**
 * Version 0.4 reports incomplete metadata only in the text of a notice. Later versions send a field for it. This is the
 * one place where the wording of a message decides anything between nodes, and that release will never change it.
 */
export function saysThatMetadataIsMissing(notice: { readonly text: string }): boolean {
  return notice.text.startsWith("This node fetches the names");
}
