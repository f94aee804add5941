import { type Html, html } from "../http/html.ts";

type Precision = "minutes" | "seconds";

export function utcText(at: number | string, precision: Precision = "seconds"): string {
  return `${new Date(at)
    .toISOString()
    .slice(0, precision === "minutes" ? 16 : 19)
    .replace("T", " ")} UTC`;
}

/** Renders a time in UTC, until `assets/times.js` shows it in the zone of the browser. */
export function time(at: number | string, precision?: Precision): Html {
  return html`<time datetime="${new Date(at).toISOString()}">${utcText(at, precision)}</time>`;
}
