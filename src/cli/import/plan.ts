/** Decides what an import does with the versions of one object. */

import { hash } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import type { Attributes, StoredVersion, VersionIdentity } from "../../api/schemas/import.ts";
import type { Order } from "../../model/metadata/object-version.ts";
import { LOWEST_ORDER, orderAfter } from "../../model/metadata/store/order.ts";
import type { ListedVersion } from "./source/listing.ts";

export const REWRITTEN =
  "the source has rewritten this version, and cask keeps its former content and metadata. Copy it with rclone --ignore-times after the last run";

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
  let hidesVersions = false;
  let highest = LOWEST_ORDER;
  for (const listed of versions.toReversed()) {
    // Versions may share a millisecond, so their position decides.
    const order = laterOf({ ...LOWEST_ORDER, baseMs: listed.modifiedMs }, orderAfter(highest));
    const withSameId = storedById.get(listed.versionId) ?? [];
    // A rule removes a delete marker that is alone. If its versions have arrived since, it is needed again.
    const isNeededAgain: boolean = listed.etag === null && hidesVersions;
    const known = isNeededAgain ? withSameId.filter(isNotExpired) : withSameId;
    const decision = decide(listed, known, order, forgottenUntilMs);
    hidesVersions ||= listed.etag !== null && (decision.kind === "keep" || decision.kind === "copy");
    highest = laterOf(highest, decision.kind === "keep" ? decision.stored.order : order);
    steps.push({ ...decision, listed });
  }
  steps.reverse();
  return steps[0]?.kind === "expired" ? steps.map(withoutCopy) : steps;
}

/** If the latest version has expired in cask, an older one that arrives now would become current. */
function withoutCopy(step: Step): Step {
  if (step.kind !== "copy") return step;
  return { kind: "refuse", reason: "the version after it has expired in cask", listed: step.listed };
}

function isNotExpired({ endedBy }: StoredVersion): boolean {
  return endedBy !== "lifecycle";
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
  if (live && listed.versionId !== "null") return { kind: "refuse", reason: REWRITTEN };
  if (!live && listed.modifiedMs <= forgottenUntilMs)
    return { kind: "refuse", reason: "it was deleted in cask, or has expired there" };
  // While versioning is suspended, a delete marker destroys the null version.
  return { kind: "copy", order, isDeletion: listed.etag === null && live !== undefined && live.etag !== null };
}

/**
 * Returns a text that changes when a version is overwritten. The date counts only for a null version: any other is
 * identified by its id, and SeaweedFS gives it a new date with a legal hold.
 */
export function contentOf(version: VersionIdentity): string {
  const { versionId, modifiedMs, sizeBytes } = version;
  return `${versionId === "null" ? modifiedMs : versionId} ${sizeBytes} ${etagInCask(version)}`;
}

/**
 * A gateway has no ETag for files that were written past it. Caches need one that changes with the object, so it is
 * made up from what does change. The suffix tells clients that it is no MD5.
 */
export function etagInCask({ name, modifiedMs, sizeBytes, etag }: VersionIdentity): string | null {
  return etag === "" ? `${hash("md5", `${modifiedMs} ${sizeBytes} ${name}`)}-1` : etag;
}

export function haveSameAttributes(a: Attributes, b: Attributes): boolean {
  return (["acl", "tags", "retention", "legalHold"] as const).every((name) => isDeepStrictEqual(a[name], b[name]));
}
