import { formatBytes } from "../../../core/format.ts";
import {
  isDeleteMarker,
  type Lock,
  lockOf,
  type ObjectVersion,
  type Version,
  versionIdOf,
} from "../../../model/metadata/object-version.ts";
import type { ObjectLocation } from "../../../model/metadata/protocol/metadata-protocol.ts";
import type { ListedVersion } from "../../../model/metadata/store/versions/versions.ts";
import { type Html, html } from "../../http/html.ts";
import { pathTo } from "../../schemas/routes.ts";
import { guardFields } from "../sent-form.ts";
import { time, utcText } from "../time.ts";
import { shownObject, type VersionAction } from "./object-actions.ts";

export interface ObjectHistory {
  /** The object's versions, the latest first. */
  readonly versions: readonly ListedVersion[];
  readonly hasMore: boolean;
}

export function detailsPath({ bucket, name }: ObjectLocation): string {
  return `${pathTo("bucket", bucket)}?details=${encodeURIComponent(name)}`;
}

/** Returns null for a version without a lock. */
export function lockText({ retention, legalHold }: Lock): Html | null {
  if (!retention) return legalHold ? html`legal hold` : null;
  return html`${retention.mode.toLowerCase()} until ${time(retention.untilMs)}${legalHold && ", legal hold"}`;
}

/** Renders the table of an object's versions. `current` is null for a deleted object. */
export function historySection(
  location: ObjectLocation,
  { versions, hasMore }: ObjectHistory,
  {
    offers,
    current,
  }: { readonly offers: (form: VersionAction | "restore") => boolean; readonly current: ObjectVersion | null },
): Html | null {
  if (versions.length === 0) return null;
  const currentId = current?.id;
  const restoreGuards = guardFields(shownObject("restore", current));
  const rows = versions.map((version) => {
    const { id, state, details } = version;
    const sinceMs = version.publication.clockReadingsMs[0] as number;
    const since = utcText(sinceMs);
    const hasContent = !isDeleteMarker(version);
    const lock = lockText(lockOf(version));
    const noncurrentLabel = state === "gone" ? "kept for a limited time" : "noncurrent version";
    const what = id === currentId ? "current" : noncurrentLabel;
    const restoreButton = html`<button class="small" name="version" value="${id}" aria-label="Restore the version of ${since}">Restore</button>`;
    const restore = html`<form method="post" action="${detailsPath(location)}"><input type="hidden" name="action" value="restore">${restoreButton}${restoreGuards}</form>`;
    const change = (action: VersionAction, text: string, label: string) =>
      state === "live" &&
      offers(action) &&
      versionForm(
        version,
        shownObject(action, current),
        html`<button class="small" name="action" value="${action}" aria-label="${label} the version of ${since}">${text}</button>`,
      );
    const changes = [
      lockOf(version).legalHold && id !== currentId && change("release", "Remove legal hold", "Remove legal hold from"),
      change("delete-version", "Delete…", "Delete"),
    ];
    const deletion = details.isVersioned && state === "live" ? "delete marker" : "deleted";
    const lockBadge = lock && html`<span class="tag warn">${lock}</span>`;
    const versionId = details.isVersioned && html`<small class="mono">${versionIdOf(version)}</small>`;
    const mayRestore = hasContent && offers("restore") && id !== currentId;
    return html`<tr><th scope="row">${time(sinceMs)}</th>
<td class="wide">${hasContent ? what : deletion} ${lockBadge} ${versionId}</td>
<td class="number" data-label="Size">${hasContent && formatBytes(version.sizeBytes)}</td>
<td class="actions wide">${hasContent && download(version, `the version of ${since}`)} ${mayRestore && restore}${changes}</td></tr>`;
  });
  return html`<section id="history"><h2>History</h2>
<table class="cards"><thead><tr><th>Since</th><th>Version</th><th class="number">Size</th><th><span class="hidden">Actions</span></th></tr></thead>
<tbody>${rows}</tbody></table>
${hasMore && html`<p>These are the latest ${versions.length}. <code>cask versions</code> lists all.</p>`}</section>`;
}

export function download({ bucket, name, id }: ObjectVersion, what: string): Html {
  const path = `${pathTo("bucket", bucket)}${encodeURIComponent(name)}?version_id=${id}`;
  return html`<a href="${path}" download="${name.slice(name.lastIndexOf("/") + 1)}" aria-label="Download ${what}">Download</a>`;
}

export function versionForm(version: Version, shown: unknown, controls: Html): Html {
  return html`<form method="post" action="${detailsPath(version)}"><input type="hidden" name="version" value="${versionIdOf(version)}">${controls}${guardFields(shown)}</form>`;
}
