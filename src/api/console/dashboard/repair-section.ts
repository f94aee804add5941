import { formatAge, formatBytes, formatCount, formatSeconds } from "../../../core/format.ts";
import { type Html, html } from "../../http/html.ts";
import type { Status } from "../../status/status.ts";

type Repair = Status["repair"];

export function repairSection({ repair }: Status, isAlone = false): Html {
  return html`
<table class="facts-table">
<tr><th>On this node</th><td>${onThisNode(repair)}</td></tr>
${
  !isAlone &&
  html`<tr><th>Under-replicated</th><td>${missing(repair)}</td></tr>
<tr><th>Compared with other nodes</th><td>${compared(repair)}</td></tr>`
}
<tr><th>Scrub</th><td>${scrubbed(repair)}</td></tr>
<tr><th>Unreadable</th><td>${unverified(repair)}</td></tr>
<tr><th>Quarantine</th><td>${quarantined(repair)}</td></tr>
${
  !isAlone &&
  html`<tr><th>Surplus</th><td>${surplus(repair)}</td></tr>
<tr><th>Drain</th><td>${draining(repair)}</td></tr>`
}
</table>`;
}

function onThisNode({ inventory }: Repair): string {
  return inventory.keys === null
    ? "being counted; the comparison with other nodes starts after that"
    : formatCount(inventory.keys, "blob");
}

function missing({ reconcile, repair }: Repair): Html {
  const { missingCopies, postponedBlobs } = reconcile;
  if (missingCopies === null) return html`unknown until the first comparison is complete`;
  const queue = `${formatCount(repair.waiting, "blob")} in the queue, ${repair.retries} to be retried, ${formatBytes(repair.sent_bytes)} sent since the start`;
  if (missingCopies === 0 && postponedBlobs)
    return html`<span class="warn">${formatCount(postponedBlobs, "blob")}</span>, waiting for space`;
  if (missingCopies === 0) return html`<span class="good">none</span>; ${queue}`;
  return html`<span class="warn">${formatCount(missingCopies, "replica")}</span>; ${queue}`;
}

function compared({ reconcile }: Repair): string {
  const { passes, parts, partsDone, lastPassSeconds } = reconcile;
  const now = parts > 0 ? `; now at ${partsDone} of ${formatCount(parts, "part")} of the ring` : "";
  if (passes === 0) return `not yet${now}`;
  return `${formatCount(passes, "time")}, last in ${formatSeconds(lastPassSeconds)}${now}`;
}

function scrubbed({ scrub }: Repair): string {
  const { passes, visited, of, secondsLeft, lastPassSeconds, lastPassAgeSeconds, nextPassSeconds } = scrub;
  const share = of ? ` of ${of} (${Math.min(100, Math.floor((visited / of) * 100))} %)` : "";
  const left = secondsLeft === null ? "" : `, about ${formatSeconds(secondsLeft)} left`;
  const last = [
    lastPassAgeSeconds !== null && `began ${formatAge(lastPassAgeSeconds)}`,
    lastPassSeconds !== null && `took ${formatSeconds(lastPassSeconds)}`,
  ].filter(Boolean);
  const before = last.length === 0 ? "" : `; the last complete pass ${last.join(" and ")}`;
  if (nextPassSeconds) return `pass ${passes + 1} begins in ${formatSeconds(nextPassSeconds)}${before}`;
  return `pass ${passes + 1}: ${visited}${share}${left}${before}`;
}

function unverified({ scrub }: Repair): Html {
  if (scrub.unreadable === 0) return html`<span class="good">none</span>`;
  return html`<span class="bad">${formatCount(scrub.unreadable, "replica")}</span>; the last one: ${scrub.lastUnreadable}`;
}

function quarantined({ quarantined: count, quarantined_since_start }: Repair): Html {
  if (count === null) return html`unknown: the folder can't be read`;
  if (count === 0) return html`<span class="good">none</span>`;
  return html`<span class="warn">${formatCount(count, "damaged replica")}</span>; ${quarantined_since_start} found since the start`;
}

function surplus({ trim }: Repair): string {
  const { waiting, deleted, refused, blockedBecause, dryRun } = trim;
  const counts = `${formatCount(waiting, "replica")} to be deleted, ${deleted} deleted since the start`;
  const held = blockedBecause === null ? "" : `; waiting: ${blockedBecause}`;
  const doubts =
    refused > 0 ? `; refused ${formatCount(refused, "time")} because too few nodes confirmed their replicas` : "";
  return `${counts}${doubts}${held}${dryRun ? "; CASK_TRIM_DRY_RUN: nothing is deleted" : ""}`;
}

function draining({ drain }: Repair): Html {
  if (drain.state === "no") return html`not draining`;
  const share = drain.keys > 0 ? ` (${Math.min(100, Math.floor((drain.vouched / drain.keys) * 100))} %)` : "";
  const lacking = drain.lacking > 0 ? `; ${formatCount(drain.lacking, "blob")} could not be moved yet` : "";
  if (drain.state === "done") return html`<span class="good">done</span>: ${drain.text}`;
  return html`${drain.text}${share}${lacking}`;
}
