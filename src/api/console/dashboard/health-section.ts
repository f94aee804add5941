import { formatBytes, formatCount, formatNumber, formatSeconds } from "../../../core/format.ts";
import { type Html, html } from "../../http/html.ts";
import { describeDevice, describeEncryption, describeUnsent } from "../../schemas/continuous-backup.ts";
import type { StartCommands } from "../../schemas/status.ts";
import { assessHealth, type ClusterNotice } from "../../status/health/health.ts";
import type { ClusterSnapshot } from "../../status/snapshot.ts";
import { hasRetired, isFetchingMetadata, isOnlyNode, isStopped, nameOf, type Status } from "../../status/status.ts";
import { time } from "../time.ts";

const HEADLINES = { good: "Healthy", warn: "Needs attention", bad: "Action needed" } as const;

/** Whether the cluster is healthy, what needs attention, and what to do about it. */
export function healthSection(snapshot: ClusterSnapshot, startCommands: StartCommands = {}): Html {
  const { level, notices, outlook, isFullyReplicated } = assessHealth(snapshot);
  const { members, replication } = snapshot.status;
  const alive = 1 + members.filter(({ state }) => state === "alive").length;
  const count = 1 + members.filter((member) => !hasRetired(member)).length;
  const replicas = formatCount(replication.wanted, "replica");
  const doubt = `Some blobs may ${replication.wanted === 1 ? "be unavailable" : `not have their ${replicas}`}.`;
  const lead =
    `${alive} of ${formatCount(count, "node")} ${count === 1 ? "is" : "are"} alive. ` +
    (isFullyReplicated ? `Each blob has ${replicas}.` : doubt);
  const isAlone = isOnlyNode(snapshot.status);
  const shown = isAlone ? notices.filter(({ code }) => code !== "healthy" && code !== "settling") : notices;
  const isSettling = shown[0]?.code === "settling";
  return html`
<section id="health" data-level="${level}">
<h1 aria-live="polite">${isSettling ? "Catching up" : HEADLINES[level]}</h1>
<p class="lead">${isAlone ? "This server stores one copy of each object." : lead}</p>
<ul class="notices">${shown.map(noticeItem)}</ul>${startAdvice(snapshot.status, startCommands)}${outlook.map((line) => html`<p>${line}</p>`)}
${keyFigures(snapshot)}
</section>`;
}

function startAdvice({ members }: Status, startCommands: StartCommands): Html[] {
  return members.flatMap((member) => {
    const command = startCommands[member.base_url];
    const isDown = member.state === "dead" || isStopped(member);
    if (!isDown || command === undefined) return [];
    return html`<div class="start"><p>To start ${nameOf(member.uuid)} again, run:</p><pre><code>${command}</code></pre></div>`;
  });
}

function noticeItem({ code, level, summary, remedy, from }: ClusterNotice): Html {
  if (code === "healthy") return html`<li data-level="${level}">${remedy}</li>`; // the headline says the rest
  const names = from.map(
    ({ name, baseUrl, isSelf }, i) => html`${i > 0 && ", "}<a href="${!isSelf && baseUrl}/">${name}</a>`,
  );
  const isOwn = from.every(({ isSelf }) => isSelf);
  return html`<li data-level="${level}">${isOwn ? null : html`${names}: `}<strong>${summary}</strong> ${remedy}</li>`;
}

function keyFigures({ status, nodes, buckets, blobs }: ClusterSnapshot): Html {
  const sum = (values: readonly (number | null | undefined)[]) =>
    values.reduce<number>((total, value) => total + (value ?? 0), 0);
  const disks = nodes.flatMap(({ name, overview }) => {
    const { freeBytes: free, totalBytes: total } = overview ?? {};
    return free != null && total ? [{ name, free, used: 1 - free / total }] : [];
  });
  const fullest = disks.sort((a, b) => b.used - a.used)[0];
  const figure = (name: string, value: string, more: Html | string) =>
    html`<div><dt>${name}</dt><dd>${value} <small>${more}</small></dd></div>`;
  const backup = lastBackup(status);
  const isAlone = isOnlyNode(status);
  const diskFigure = ({ name, free, used }: (typeof disks)[number]) => {
    const percentage = `${Math.round(100 * used)} %`;
    if (isAlone) return figure("Disk usage", percentage, `${formatBytes(free)} free`);
    return figure("Fullest disk", percentage, `${formatBytes(free)} free on ${name}`);
  };
  const blobsFigure = () => {
    const name = "Blobs by hash";
    if (!blobs) return figure(name, "unknown", "until enough nodes have answered");
    if (!blobs.estimated) return figure(name, formatNumber(blobs.count), formatBytes(blobs.bytes));
    return figure(name, `about ${formatNumber(blobs.count)}`, `${formatBytes(blobs.bytes)}, estimated from a sample`);
  };
  const metadataFigure = isFetchingMetadata(status)
    ? (name: string) => figure(name, "unknown", "until all metadata is here")
    : figure;
  return html`
<dl class="facts">
${metadataFigure("Objects", formatNumber(sum(buckets.map(({ files }) => files))), `in ${formatCount(buckets.length, "bucket")}`)}
${metadataFigure("Size of objects", formatBytes(sum(buckets.map(({ bytes }) => bytes))), isAlone ? "current versions" : "without replicas")}
${blobsFigure()}
${!isAlone && figure("Replicas", formatNumber(sum(nodes.map(({ overview }) => overview?.replicas))), "on all nodes")}
${fullest && diskFigure(fullest)}
${metadataFigure("Last backup", backup.value, backup.more)}
</dl>`;
}

function lastBackup(status: Status): { value: string; more: Html | string } {
  const { last_backup: last, continuous_backup: continuous } = status;
  const unsent = continuous && describeUnsent(continuous);
  const backlog = unsent ? `; ${unsent}` : "";
  if (continuous?.saved_until) {
    const blobs = continuous.blobs_saved_until ? `${formatSeconds(continuous.blobs_lag_seconds)} ago` : "not yet";
    const more = html`saved until ${time(continuous.saved_until, "minutes")}${describeDevice(continuous)}; blobs by hash: ${blobs}${backlog}; ${describeEncryption(continuous)}`;
    return { value: `${formatSeconds(continuous.lag_seconds)} ago`, more };
  }
  if (continuous)
    return { value: "not complete yet", more: `to ${continuous.target}${backlog}; ${describeEncryption(continuous)}` };
  if (last)
    return {
      value: `${formatSeconds(last.age_seconds)} ago`,
      more: html`${time(last.ended, "minutes")}; ${describeEncryption(last)}`,
    };
  return { value: "none known", more: '"cask backup" makes one' };
}
