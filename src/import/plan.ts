/** Decides what an import does with the versions of one object. */

import { isDeepStrictEqual } from "node:util";
import type { Order } from "../metadata/object-version.ts";
import { LOWEST_ORDER, orderAfter } from "../metadata/store/order.ts";
import type { Attributes, StoredVersion, VersionIdentity } from "../protocol/import.ts";
import type { ListedVersion } from "./source/listing.ts";

type Decision =
  | { readonly kind: "copy"; readonly order: Order; readonly isDeletion: boolean }
  | { readonly kind: "keep"; readonly stored: StoredVersion }
  | { readonly kind: "expired" }
  | { readonly kind: "refuse"; readonly reason: string };

export type Step = Decision & { readonly listed: ListedVersion };

/**
 * Returns a step for each listed version, the latest first. In this order, an interrupted run never leaves a noncurrent
 * version as the current one.
 */
export function planObject(
  versions: readonly ListedVersion[],
  stored: readonly StoredVersion[],
  forgottenUntilMs: number,
): Step[] {
  const storedById = Map.groupBy(stored, ({ versionId }) => versionId);
  const steps: Step[] = [];
  let highest = LOWEST_ORDER;
  for (const listed of versions.toReversed()) {
    // Versions may share a millisecond, so their position decides.
    const order = laterOf({ ...LOWEST_ORDER, baseMs: listed.modifiedMs }, orderAfter(highest));
    const decision = decide(listed, storedById.get(listed.versionId) ?? [], order, forgottenUntilMs);
    highest = laterOf(highest, decision.kind === "keep" ? decision.stored.order : order);
    steps.push({ ...decision, listed });
  }
  return steps.reverse();
}

function laterOf(a: Order, b: Order): Order {
  return (a.baseMs - b.baseMs || a.step - b.step) > 0 ? a : b;
}

function decide(
  listed: ListedVersion,
  withSameId: readonly StoredVersion[],
  order: Order,
  forgottenUntilMs: number,
): Decision {
  const live = withSameId.find(({ endedBy }) => endedBy === undefined);
  if (live && contentOf(live) === contentOf(listed)) return { kind: "keep", stored: live };
  if (withSameId.some(({ endedBy }) => endedBy === "client"))
    return { kind: "refuse", reason: "it was deleted in cask" };
  if (withSameId.some((ended) => contentOf(ended) === contentOf(listed))) return { kind: "expired" };
  if (live && listed.versionId !== "null")
    return { kind: "refuse", reason: "the source has rewritten this version, and cask keeps its former content" };
  if (!live && listed.modifiedMs <= forgottenUntilMs)
    return { kind: "refuse", reason: "it was deleted in cask, or has expired there" };
  // While versioning is suspended, a delete marker destroys the null version.
  return { kind: "copy", order, isDeletion: listed.etag === null && live !== undefined && live.etag !== null };
}

/** Returns a text that changes when a null version is overwritten. */
export function contentOf({ modifiedMs, sizeBytes, etag }: VersionIdentity): string {
  return `${modifiedMs} ${sizeBytes} ${etag}`;
}

export function haveSameAttributes(a: Attributes, b: Attributes): boolean {
  return (["acl", "tags", "retention", "legalHold"] as const).every((name) => isDeepStrictEqual(a[name], b[name]));
}
