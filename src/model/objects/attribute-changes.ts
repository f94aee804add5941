/**
 * Changes the ACL or the tags of an existing version. Such a change needs no majority, and merges with those of other
 * nodes.
 */

import { WAIT_MAX_MS } from "../../core/async/request-limit.ts";
import { CaskError } from "../../core/errors.ts";
import { mayBeDueByTags } from "../buckets/lifecycle-rules.ts";
import type { ObjectAttributes, ObjectVersion } from "../metadata/object-version.ts";
import type { Known } from "../metadata/replication/replicator.ts";
import { DIFFERENCE_MAX_MS } from "../metadata/store/cluster-clock.ts";
import type { Uses } from "./services.ts";

type Services = Uses<"metastore" | "replicator" | "buckets" | "keyring" | "clock">;

export interface AttributeChange {
  /** Looks up the version. It is called again if another write replaces that version first. */
  readonly find: () => Promise<ObjectVersion>;
  readonly attributes: ObjectAttributes;
  /** Whether the client has named a version, instead of asking for the current one. */
  readonly isById: boolean;
}

/**
 * The change has no effect if unreachable nodes have overwritten the version. A cluster with a low quorum accepts that
 * risk, except for the ACL `private`.
 */
export async function changeAttributes(services: Services, change: AttributeChange): Promise<void> {
  const former = await store(services, change);
  if (!former) return;
  if ("tags" in change.attributes) await assertOutranLifecycle(services, former, change);
}

/** Returns the version as it was before, or undefined if it has these attributes, and need not store them again. */
async function store(
  services: Services,
  { find, attributes, isById }: AttributeChange,
): Promise<ObjectVersion | undefined> {
  const { metastore, replicator, clock } = services;
  let stored: ObjectVersion | undefined;
  const storeHere = async ({ silent }: Known) => {
    const isCertain = silent.length === 0;
    const deadlineMs = clock.nowMs() + WAIT_MAX_MS;
    let refusedId: string | null = null;
    // Another write may replace the version before it is changed. The request then applies to the new one.
    while (clock.nowMs() < deadlineMs) {
      const former = await find();
      if (former.id === refusedId) break;
      // `private` always gets a time of its own. A `public-read` that failed in a crash may yet arrive, and must not
      // win.
      if (attributes.acl !== "private" && hasAttributes(former, attributes) && isCertain) return;
      if (await metastore.write("setAttributes", former.id, attributes, !isById)) {
        stored = former;
        return;
      }
      refusedId = former.id;
    }
    throw new CaskError(
      "DONT_KNOW",
      "the object was replaced or deleted meanwhile, or its entry is damaged: try again",
    );
  };
  await replicator.write({ needs: attributes.acl === "private" ? "current" : "order", store: storeHere });
  return stored;
}

/**
 * A client that removes a tag to save an object from a lifecycle rule must not be told that it has succeeded, if
 * another node is deleting the object for that tag. That node checks the tags in the transaction that deletes. So once
 * every node has the new tags, and this one has their changes, the object either has been deleted or is safe.
 */
async function assertOutranLifecycle(services: Services, former: ObjectVersion, { find, isById }: AttributeChange) {
  const { metastore, replicator, buckets } = services;
  const { rules = [] } = buckets.history(former.bucket).lifecycle ?? {};
  if (!mayBeDueByTags(rules, former, metastore.clock.wallMs() + DIFFERENCE_MAX_MS)) return;
  await replicator.exchangeWithRunning();
  // A noncurrent version is deleted by a proposal, which is carried out without another check.
  const mayBeProposed = isById && metastore.table.proposesRowsIn(former.bucket);
  const isStillThere = await find().then(
    () => true,
    () => false,
  );
  if (isStillThere && !mayBeProposed) return;
  throw new CaskError("DONT_KNOW", "a lifecycle rule may have deleted the object before its tags changed: try again");
}

function hasAttributes({ details }: ObjectVersion, attributes: ObjectAttributes): boolean {
  return Object.entries(attributes).every(([name, value]) => details[name as keyof ObjectAttributes] === value);
}
