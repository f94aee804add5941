/** Numbers, sizes and times as people read them, on pages and in the output of commands. */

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

const DURATION_UNITS = { day: 86_400_000, hour: 3_600_000, minute: 60_000, second: 1_000, millisecond: 1 };

/** An exact duration in words: "6 minutes", "1 hour 30 minutes". */
export function formatDuration(ms: number): string {
  const terms: string[] = [];
  let restMs = ms;
  for (const [unit, unitMs] of Object.entries(DURATION_UNITS)) {
    if (restMs >= unitMs) terms.push(formatCount(Math.floor(restMs / unitMs), unit));
    restMs %= unitMs;
  }
  return terms.join(" ") || "0 seconds";
}

/** "3 h ago"; "unknown" without a number. */
export function formatAge(seconds: number | null | undefined): string {
  return typeof seconds === "number" ? `${formatSeconds(seconds)} ago` : "unknown";
}

/** "in 3 h", or "due for 3 h" if that time has passed; "unknown" without a number. */
export function formatDue(seconds: number | null | undefined): string {
  if (typeof seconds !== "number") return "unknown";
  return seconds > 0 ? `in ${formatSeconds(seconds)}` : `due for ${formatSeconds(-seconds)}`;
}
