import { formatBytes, formatNumber } from "../../core/format.ts";
import { type Html, html } from "../http/html.ts";
import { pathTo } from "../schemas/routes.ts";
import type { ShownPlacement } from "../status/placement.ts";

type Share = ShownPlacement["moves"];

/** Shows what each node has, and what the next placement table would change. */
export function placementPage({ placement, id, nodes, zones, moves }: ShownPlacement): Html {
  const showsZones = zones.some(({ zone }) => zone !== null);
  const rows = nodes.map(
    ({
      uuid,
      zone,
      now,
      next,
    }) => html`<tr><th scope="row">${uuid}</th>${showsZones && html`<td data-label="Zone">${zone ?? "none"}</td>`}
<td class="number" data-label="Now">${shown(now)}</td><td class="number" data-label="Next">${shown(next)}</td></tr>`,
  );
  const tableName = id === null ? "the ring until there is a table" : `table ${id}`;
  const basis =
    placement === "ring" ? "This node places blobs by the ring." : `This node places blobs by ${tableName}.`;
  const shareHeaders = html`<th class="number">Now</th><th class="number">With the next table</th>`;
  return html`
<p>${basis}
Blob hashes are divided into partitions. Bytes are estimated from the replicas of this node.</p>
<section>
<table class="cards"><thead><tr><th>Node</th>${showsZones && html`<th>Zone</th>`}${shareHeaders}</tr></thead>
<tbody>${rows}</tbody></table>
<p>The next table moves ${shown(moves)}.</p>
${placement === "table" && html`<form method="post"><button formaction="${pathTo("placement")}">Make the next table now</button></form>`}
</section>`;
}

function shown({ partitions, bytes }: Share): string {
  return `${formatNumber(partitions)} partitions${bytes === null ? "" : `, ${formatBytes(bytes)}`}`;
}
