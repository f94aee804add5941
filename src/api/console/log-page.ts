import type { LogLine } from "../../core/log.ts";
import { type Html, html } from "../http/html.ts";
import { time } from "./time.ts";

const LEVEL_CLASS: Record<string, string> = { warn: "warn", error: "bad", fatal: "bad" };

export function logPage(lines: readonly LogLine[]): Html {
  // The line that counts repetitions is written up to a minute after the last of them, whose time it has.
  const newestFirst = lines.toReversed().sort((a, b) => Date.parse(b.time) - Date.parse(a.time));
  const rows = newestFirst.map(
    ({ time: at, level, message, fields }) => html`<tr><td>${time(at)}</td>
<td class="${LEVEL_CLASS[level] ?? ""}">${level}</td><td class="wide">${message} <small class="mono">${fields}</small></td></tr>`,
  );
  return html`
<p>The last ${lines.length} lines, the newest first.</p>
<section>
<table class="cards log"><thead><tr><th>Time</th><th>Level</th><th>Message</th></tr></thead><tbody>${rows}</tbody></table>
</section>`;
}
