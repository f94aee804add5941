import { formatAge, formatBytes, formatDue, formatMs, formatNumber, formatSeconds } from "../../../core/format.ts";
import { type Html, html } from "../../http/html.ts";
import type { NodeOverview, Progress, ScrubProgress } from "../../schemas/overview.ts";
import { added, countIn, percentileMs, STEP_SECONDS } from "../../serving/traffic.ts";
import { type ClusterSnapshot, type ShownNode, shownMember } from "../../status/snapshot.ts";
import { isStopped, type MemberStatus } from "../../status/status.ts";

/** The table shows the requests of the last minute. */
const RECENT_STEPS = 60 / STEP_SECONDS;

const STATE_CLASS: Record<MemberStatus["state"], string> = {
  alive: "good",
  suspect: "warn",
  dead: "bad",
  left: "warn",
};

export function nodesSection({ status, nodes: surveyed }: ClusterSnapshot): Html {
  const stopped = status.members.filter(isStopped).map((member) => shownMember(member, null));
  const nodes = [...surveyed, ...stopped].sort((a, b) => (a.name < b.name ? -1 : 1));
  const showsZones = nodes.some(({ zone }) => zone !== null);
  const zones = [...Map.groupBy(nodes, ({ zone }) => zone ?? "")].sort(([a], [b]) =>
    a.localeCompare(b, "en", { numeric: true }),
  );
  const trafficHeaders = html`<th class="number">Requests per minute</th><th class="number">Median time</th>`;
  return html`
<section id="nodes">
<h2>Nodes</h2>
<table class="cards">
<thead><tr><th>Node</th><th>State</th><th>Disk</th><th class="number">Replicas</th>${trafficHeaders}</tr></thead>
${zones.map(([zone, own]) => html`<tbody>${showsZones && zoneRow(zone, own)}${own.map((node) => nodeRow(node, status))}</tbody>`)}
</table>
</section>`;
}

function zoneRow(zone: string, nodes: readonly ShownNode[]): Html {
  const count = nodes.filter(({ overview }) => overview).length;
  const title = zone ? `Zone ${zone}` : "Without a zone";
  return html`<tr><th scope="rowgroup" colspan="6">${title} <small>nodes that respond: ${count} of ${nodes.length}</small></th></tr>`;
}

function nodeRow(node: ShownNode, status: ClusterSnapshot["status"]): Html {
  const member = status.members.find(({ uuid }) => uuid === node.uuid);
  const free = node.overview?.freeBytes ?? member?.free_bytes ?? null;
  const { learners } = status.names;
  const role = learners.length > 0 && !learners.includes(node.uuid) && ", voter";
  const link = html`<a href="${!node.isSelf && node.baseUrl}/">${node.name}</a>`;
  return html`<tr>
<th scope="row">${link} <small>${new URL(node.baseUrl).host}${role}${node.isSelf && ", this node"}</small></th>
<td data-label="State">${member ? stateOf(member, status.node.version) : ownState(status.node)}</td>
<td data-label="Disk" class="wide">${member && isDown(member) ? "" : disk(free, node.overview)}</td>
${figures(node)}
</tr>`;
}

function isDown({ state }: MemberStatus): boolean {
  return state === "dead" || state === "left";
}

function ownState({ writeable, incomplete }: Pick<MemberStatus, "writeable" | "incomplete">): Html {
  return html`<span class="state good">alive</span>${remarks({ writeable, incomplete, draining: false })}`;
}

function stateOf(member: MemberStatus, ownVersion: string): Html {
  const { state, version, state_since_seconds: since } = member;
  const time = state === "alive" ? "" : ` for ${formatSeconds(since)}`;
  const ownRemarks = isDown(member) ? null : remarks(member);
  const otherVersion = isSameVersion(version, ownVersion) ? null : html` <small>version ${version}</small>`;
  return html`<span class="state ${STATE_CLASS[state]}">${state === "left" ? "stopped" : state}${time}</span>${ownRemarks}${otherVersion}`;
}

/** The commit of a node is unknown while it does not respond. */
function isSameVersion(version: string, own: string): boolean {
  return version === own || own.startsWith(`${version}+`);
}

function remarks({
  writeable,
  incomplete,
  draining,
}: Pick<MemberStatus, "writeable" | "incomplete" | "draining">): Html {
  const readOnlyRemark = writeable ? "" : "read-only";
  const all = [draining ? "draining" : readOnlyRemark, incomplete ? "rebuilding" : ""].filter(Boolean);
  return html`${all.map((remark) => html`, <span class="warn">${remark}</span>`)}`;
}

function disk(free: number | null, overview: NodeOverview | null): Html | string {
  const { totalBytes: total = null, storedBytes: stored = null } = overview ?? {};
  if (free === null) return "";
  if (total === null) return `${formatBytes(free)} free`;
  const own = stored === null ? "" : ` (about ${formatBytes(stored)} by this node)`;
  return html`${formatBytes(total - free)} used${own}, ${formatBytes(free)} free${bar((total - free) / total)}`;
}

function figures({ overview }: ShownNode): Html {
  const cell = (label: string, value: string) => html`<td class="number" data-label="${label}">${value}</td>`;
  if (!overview) return html`${["Replicas", "Requests per minute", "Median time"].map((label) => cell(label, ""))}`;
  const recent = added(overview.traffic.steps.slice(-RECENT_STEPS));
  const median = percentileMs(recent, 0.5);
  return html`${cell("Replicas", overview.replicas === null ? "counting" : formatNumber(overview.replicas))}
${cell("Requests per minute", formatNumber(countIn(recent)))}
${cell("Median time", median === null ? "–" : formatMs(median))}`;
}

/** Draws a bar for a `share` from 0 to 1. Screen readers skip it, because the text beside it says the same. */
export function bar(share: number): Html {
  const width = Math.round(100 * Math.min(1, Math.max(0, share)));
  const rectangles = html`<rect width="100" height="8"/><rect class="part" width="${width}" height="8"/>`;
  return html`<svg class="bar${share > 0.9 ? " full" : ""}" viewBox="0 0 100 8" preserveAspectRatio="none" aria-hidden="true">${rectangles}</svg>`;
}

/** Repair and scrub of each node. */
export function workSection({ nodes }: ClusterSnapshot): Html {
  const known = nodes.flatMap(({ name, overview }) => (overview ? [{ name, overview }] : []));
  return html`
<section id="work">
<h2>Repair and scrub</h2>
<table class="cards">
<thead><tr><th>Node</th><th>Repair: creates missing replicas</th><th>Scrub: verifies every replica</th></tr></thead>
<tbody>${known.map(
    ({ name, overview: { repair, scrub } }) => html`<tr><th scope="row">${name}</th>
<td data-label="Repair">${repair.done === repair.of ? html`<span class="good">nothing to do</span>` : progress(repair)}</td>
<td data-label="Scrub" class="wide">${scrubbing(scrub)}</td></tr>`,
  )}</tbody>
</table>
</section>`;
}

function scrubbing(scrub: ScrubProgress): Html {
  const last = `last complete pass began: ${formatAge(scrub.lastPassAgeSeconds)}`;
  return scrub.done === 0
    ? html`${last}; next: ${formatDue(scrub.dueSeconds)}`
    : html`${last}; now at ${progress(scrub)}`;
}

function progress({ done, of, secondsLeft }: Progress): Html {
  const left = secondsLeft === null ? "" : `, ${formatSeconds(secondsLeft)} left`;
  return html`${formatNumber(done)} of ${formatNumber(of)}${left}${bar(of === 0 ? 0 : done / of)}`;
}
