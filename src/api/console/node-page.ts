import { formatBytes } from "../../core/format.ts";
import { type Html, html, withCode } from "../http/html.ts";
import type { ConsoleContext } from "../serving/context.ts";
import type { Status } from "../status/status.ts";
import { time } from "./time.ts";

/** The settings of this node, and what else only engineers need. */
export function nodePage({ node, replication, gossip }: Status, settings: ConsoleContext["settings"]): Html {
  return html`
<section>
<table class="facts-table">
<tr><th>UUID</th><td class="mono">${node.uuid}</td></tr>
<tr><th>Storage</th><td>${node.backend}, volume <span class="mono">${node.store}</span></td></tr>
<tr><th>Started</th><td>${time(node.started)}</td></tr>
<tr><th>Replicas of each blob</th><td>${replication.wanted}, at most ${replication.max}</td></tr>
${gossipRows(gossip)}
</table>
</section>
<section>
<h2>Settings</h2>
<p>Settings come from environment variables, and from files that these name. The page shows them as at the start, without secrets.</p>
<table class="cards settings">
<thead><tr><th>Variable</th><th>Value</th><th>Meaning</th></tr></thead>
<tbody>${settings.map(
    ({ name, value, inWords, meaning }) =>
      html`<tr><th scope="row" class="mono">${name}</th><td class="mono">${value}${inWords && ` (${inWords})`}</td><td>${withCode(meaning)}</td></tr>`,
  )}</tbody>
</table>
</section>`;
}

function gossipRows(gossip: Status["gossip"]): Html {
  if (!gossip)
    return html`<tr><th>Gossip</th><td>none: this node has no CASK_CLUSTER_SECRET or no gossip port</td></tr>`;
  const { address, encrypted, healthScore, packetsIn, packetsOut, streamBytesIn, streamBytesOut, drops } = gossip;
  const dropped = Object.entries(drops).map(([reason, count]) => `${count} ${reason}`);
  const health =
    healthScore === 0 ? html`<span class="good">healthy</span>` : html`<span class="warn">slow (${healthScore})</span>`;
  return html`<tr><th>Gossip</th><td>${address}, ${encrypted ? "encrypted" : html`<span class="warn">not encrypted</span>`}, ${health};
${packetsIn.count} packets in (${formatBytes(packetsIn.bytes)}), ${packetsOut.count} out (${formatBytes(packetsOut.bytes)});
over TCP ${formatBytes(streamBytesIn)} in, ${formatBytes(streamBytesOut)} out;
refused: ${dropped.length > 0 ? dropped.join(", ") : "none"}</td></tr>
<tr><th>Gossip by message</th><td>${messageLines(gossip)}</td></tr>`;
}

function messageLines({ messagesIn, messagesOut }: NonNullable<Status["gossip"]>): Html[] {
  const types = [...new Set([...Object.keys(messagesIn), ...Object.keys(messagesOut)])].sort();
  const amount = ({ count, bytes } = { count: 0, bytes: 0 }) => `${count} (${formatBytes(bytes)})`;
  return (types as (keyof typeof messagesIn)[]).map(
    (type) => html`${type}: ${amount(messagesIn[type])} in, ${amount(messagesOut[type])} out<br>`,
  );
}
