import { formatBytes, formatCount, formatNumber, formatSeconds } from "../../core/format.ts";
import { type Html, html } from "../../http/html.ts";
import type { Notice } from "../../peer/overview-protocol.ts";
import type { StatusOfAll } from "../../protocol/status.ts";
import { impactOf } from "../../serving/status/impact.ts";
import { describe, outlookOf } from "../../serving/status/outlook.ts";
import { reasonsToWait } from "../../serving/status/recovery.ts";
import type { Status } from "../../serving/status/status.ts";
import { time } from "../time.ts";
import { allIsWell, bySeverity, clusterNotices, isFetchingMetadata } from "./notices.ts";
import type { DashboardSnapshot, ShownNode } from "./overview.ts";
import { isOnlyNode } from "./overview.ts";

const DRIVE_FAILS = "Writes to the drive of this node fail or hang. Check the drive, or replace it.";
const SILENT = "This node does not report its state. It is very busy, or has an older version.";

const HEADLINES = { good: "Healthy", warn: "Needs attention", bad: "Action needed" } as const;

interface ShownNotice extends Notice {
  /** The nodes that report this notice about themselves. */
  readonly from: readonly ShownNode[];
}

/** Whether the cluster is healthy, what needs attention, and what to do about it. */
export function healthSection(snapshot: DashboardSnapshot): Html {
  const notices = allNotices(snapshot);
  const level = notices[0]?.level ?? "good";
  const { members, replication } = snapshot.status;
  const alive = 1 + members.filter(({ state }) => state === "alive").length;
  const count = 1 + members.filter(({ state }) => state !== "left").length;
  const lead =
    `${alive} of ${formatCount(count, "node")} ${count === 1 ? "is" : "are"} alive. ` +
    `Each blob has ${formatCount(replication.wanted, "replica")}.`;
  const isQuiet =
    isOnlyNode(snapshot.status) && notices[0]?.text === allIsWell(snapshot.status, recoveryOfAll(snapshot)).text;
  return html`
<section id="health" data-level="${level}">
<h1 aria-live="polite">${HEADLINES[level]}</h1>
<p class="lead">${isOnlyNode(snapshot.status) ? "This server stores one copy of each object." : lead}</p>
<ul class="notices">${!isQuiet && notices.map(noticeItem)}</ul>${outlookOf(snapshot.survey).map((line) => html`<p>${line}</p>`)}
${keyFigures(snapshot)}
</section>`;
}

export function statusOfAll(snapshot: DashboardSnapshot): StatusOfAll {
  const notices = allNotices(snapshot).map(({ level, text, from }) => ({
    level,
    text,
    nodes: from.map(({ name }) => name),
  }));
  return {
    ...snapshot.status,
    notices,
    outlook: outlookOf(snapshot.survey),
    space: snapshot.space,
    blobs: snapshot.blobs ?? null,
    recovering: recoveryOfAll(snapshot),
    machines: snapshot.survey.machines.map((machine) => {
      const impact = impactOf(snapshot.survey, machine.nodes);
      return { ...machine, may_stop: impact.isHarmless, may_lose_data: impact.mayLoseData, effect: describe(impact) };
    }),
  };
}

function recoveryOfAll({ nodes, survey }: DashboardSnapshot): string[] {
  const gone = survey.nodes.flatMap(({ uuid, isUp, isDrained }) => (isDrained && !isUp ? uuid : []));
  const ofNodes = nodes.filter(({ uuid }) => !gone.includes(uuid)).flatMap(recoveryOf);
  return ofNodes.length > 0 ? ofNodes : reasonsToWait(survey, survey.machines);
}

function aboutOutage({ survey }: DashboardSnapshot): Notice[] {
  const now = impactOf(survey);
  if (now.uploads && now.lists && now.downloads) return [];
  const isOnlyReadOnly =
    now.lists && now.downloads && survey.nodes.every(({ isUp, acceptsBlobs }) => isUp && !acceptsBlobs);
  if (isOnlyReadOnly)
    return [{ level: "bad", text: "Right now, uploads fail, because every node is full or read-only." }];
  const text = `Right now, ${describe(now)}. Start the nodes that are down, and check those that are read-only.`;
  return [{ level: "bad", text }];
}

function aboutCapacity({ space, survey }: DashboardSnapshot): Notice[] {
  if (!space?.shortfall_bytes) return [];
  const unit = survey.machines.length > 1 ? "machine" : "drive";
  const text =
    `The cluster could not absorb a lost ${unit}. ` +
    `About ${formatBytes(space.shortfall_bytes)} of its replicas would find no room until it is replaced. ` +
    "Add space, or delete objects.";
  return [{ level: "warn", text }];
}

function recoveryOf({ name, overview }: ShownNode): string[] {
  if (!overview) return [`${name} does not respond`];
  const { recovering, repair } = overview;
  // An older node reports only its queue.
  if (recovering === undefined && repair.done < repair.of) return [`${name} repairs replicas`];
  return recovering ? [`${name} ${recovering}`] : [];
}

/** Returns the most severe first, or one good notice if there is nothing to report. */
function allNotices(snapshot: DashboardSnapshot): ShownNotice[] {
  const { status, nodes } = snapshot;
  const alive = status.members.filter(({ state }) => state === "alive").map(({ uuid }) => uuid);
  const silent = nodes
    .filter(({ uuid, overview }) => overview === null && alive.includes(uuid))
    .map((node) => ({ level: "warn" as const, text: SILENT, from: [node] }));
  const ofCluster = [...aboutOutage(snapshot), ...clusterNotices(status), ...aboutCapacity(snapshot)];
  const common = [...ofCluster.map((notice) => ({ ...notice, from: [] })), ...silent];
  const own = nodes.flatMap((from) => (from.overview?.notices ?? []).map((notice) => ({ ...notice, from: [from] })));
  const full = [status.node, ...status.members].flatMap(({ uuid, no_room_for }) =>
    no_room_for === "metadata" ? uuid : [],
  );
  const failing = nodes
    .filter(({ uuid, overview }) => overview?.report?.state.isFailing && !full.includes(uuid))
    .map((node) => ({ level: "bad" as const, text: DRIVE_FAILS, from: [node] }));
  const all = [...common, ...grouped([...failing, ...own])];
  return all.length === 0 ? [{ ...allIsWell(status, recoveryOfAll(snapshot)), from: [] }] : bySeverity(all);
}

/** Combines notices of several nodes that differ only in their numbers. */
function grouped(notices: readonly ShownNotice[]): ShownNotice[] {
  const groups = Map.groupBy(notices, ({ level, text }) => level + text.replaceAll(/\d+/g, ""));
  return [...groups.values()].map((group) => ({
    ...(group[0] as ShownNotice),
    from: group.flatMap(({ from }) => from),
  }));
}

/** The first sentence says what happened, the others what to do. */
function noticeItem({ level, text, from }: ShownNotice): Html {
  const [, what = text, advice = ""] = /^(.+?\.) (.+)$/s.exec(text) ?? [];
  if (what === `${HEADLINES.good}.`) return html`<li data-level="${level}">${advice}</li>`; // the headline says it
  const names = from.map(
    ({ name, baseUrl, isSelf }, i) => html`${i > 0 && ", "}<a href="${!isSelf && baseUrl}/">${name}</a>`,
  );
  const isOwn = from.every(({ isSelf }) => isSelf);
  return html`<li data-level="${level}">${isOwn ? null : html`${names}: `}<strong>${what}</strong> ${advice}</li>`;
}

function keyFigures({ status, nodes, buckets, blobs }: DashboardSnapshot): Html {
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
  if (continuous?.saved_until) {
    const blobs = continuous.blobs_saved_until ? `${formatSeconds(continuous.blobs_lag_seconds)} ago` : "not yet";
    const more = html`saved until ${time(continuous.saved_until, "minutes")}; blobs by hash: ${blobs}`;
    return { value: `${formatSeconds(continuous.lag_seconds)} ago`, more };
  }
  if (continuous) return { value: "not complete yet", more: `to ${continuous.target}` };
  if (last) return { value: `${formatSeconds(last.age_seconds)} ago`, more: time(last.ended, "minutes") };
  return { value: "none known", more: '"cask backup" makes one' };
}
