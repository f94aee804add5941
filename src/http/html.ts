/** Text that is already HTML. All other values in a page are escaped. */
export class Html {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

type Part = Html | string | number | boolean | null | undefined | readonly Part[];

const ESCAPES: Record<string, string> = { "&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;", "'": "&#39;" };

export function escapeHtml(text: string): string {
  return text.replace(/[&<>"']/g, (char) => ESCAPES[char] as string);
}

/** Escapes its values unless they are Html. Joins lists, and omits null and undefined. */
export function html(strings: TemplateStringsArray, ...values: readonly Part[]): Html {
  return new Html(strings.reduce((page, string, i) => page + render(values[i - 1]) + string));
}

function render(part: Part): string {
  if (part === null || part === undefined || part === false) return "";
  if (part instanceof Html) return part.text;
  if (Array.isArray(part)) return part.map(render).join("");
  return escapeHtml(String(part));
}

export function withCode(text: string): Html[] {
  return text.split("`").map((part, i) => (i % 2 === 1 ? html`<code>${part}</code>` : html`${part}`));
}

const UNITS = ["bytes", "KiB", "MiB", "GiB", "TiB", "PiB"];

/** "12.3 GiB"; "unknown" for null. */
export function formatBytes(bytes: number | null): string {
  if (bytes === null) return "unknown";
  if (bytes === 1) return "1 byte";
  let amount = bytes;
  let unit = 0;
  while (amount >= 1024 && unit < UNITS.length - 1) {
    amount /= 1024;
    unit++;
  }
  const digits = unit === 0 ? String(amount) : amount.toFixed(amount < 10 ? 2 : 1).replace(/\.0+$/, "");
  return `${digits} ${UNITS[unit]}`;
}

/** "1,234,567". The first call of `toLocaleString` would block the event loop for 25 ms. */
export function formatNumber(number: number): string {
  return String(Number(number.toFixed(3))).replace(/\d+/, (whole) => whole.replace(/\B(?=(\d{3})+$)/g, ","));
}

/** "0", "0.03", "4.2", "1,234": two digits or more. */
export function formatRate(rate: number): string {
  return formatNumber(rate < 10 ? Number(rate.toPrecision(2)) : Math.round(rate));
}

/** "0.4 ms", "12 ms", "3.4 s". */
export function formatMs(ms: number): string {
  return ms < 1_000 ? `${formatRate(ms)} ms` : `${formatRate(ms / 1_000)} s`;
}

/** "1 blob", "0 blobs", "1,200 blobs". */
export function formatCount(count: number, one: string): string {
  return `${formatNumber(count)} ${one}${count === 1 ? "" : "s"}`;
}

/** "under 1 s", "4 s", "12 min", "3 h", "2 d"; "never" for null. */
export function formatSeconds(seconds: number | null): string {
  if (seconds === null) return "never";
  if (seconds < 1) return "under 1 s";
  if (seconds < 120) return `${Math.round(seconds)} s`;
  if (seconds < 7_200) return `${Math.round(seconds / 60)} min`;
  return seconds < 172_800 ? `${Math.round(seconds / 3_600)} h` : `${Math.round(seconds / 86_400)} d`;
}
