import { formatMs, formatNumber, formatRate } from "../../../core/format.ts";
import { type Html, html } from "../../http/html.ts";
import { added, countIn, percentileMs, STEP_SECONDS, sumOf } from "../../serving/traffic.ts";
import type { ClusterSnapshot } from "../../status/snapshot.ts";

interface Line {
  readonly label: string;
  readonly values: ReadonlyArray<number | null>;
}

/** Requests of all nodes, as text. `assets/charts.js` adds the lines. */
export function trafficSection({ nodes }: ClusterSnapshot): Html {
  const { end, steps } = sumOf(nodes.flatMap(({ overview }) => overview?.traffic ?? []));
  const rates = steps.map((step) => countIn(step) / STEP_SECONDS);
  const times = (share: number) => steps.map((step) => percentileMs(step, share));
  const hour = added(steps);
  const from = (end - steps.length + 1) * STEP_SECONDS;
  const count = `${formatNumber(countIn(hour))} in the last hour, at most ${formatRate(Math.max(...rates))} per second`;
  const latency = `half within ${formatMs(percentileMs(hour, 0.5) ?? 0)}, 95 % within ${formatMs(percentileMs(hour, 0.95) ?? 0)}`;
  return html`
<section id="traffic">
<h2>Requests</h2>
<div class="charts">
${chart("Requests per second", count, from, [{ label: "Requests per second", values: rates }])}
${chart("Time to complete, in milliseconds", countIn(hour) === 0 ? "no requests in the last hour" : latency, from, [
  { label: "Median", values: times(0.5) },
  { label: "95 % within", values: times(0.95) },
])}
</div>
</section>`;
}

function chart(title: string, summary: string, from: number, lines: readonly Line[]): Html {
  const round = (value: number | null) => value && Number(value.toPrecision(3));
  const rounded = lines.map(({ label, values }) => ({ label, values: values.map(round) }));
  const data = JSON.stringify({ from, step: STEP_SECONDS, lines: rounded });
  return html`<figure><figcaption><b>${title}</b><br>${summary}</figcaption>
<div class="plot" role="img" aria-label="${title}: ${summary}" data-plot="${data}"></div></figure>`;
}
