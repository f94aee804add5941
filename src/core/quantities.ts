/**
 * Durations and sizes as people type them, in settings, flags and forms. Each function returns NaN for any other text,
 * so that the caller's range check refuses it.
 */

type Units = ReadonlyMap<string, number>;

/** `factors`: by the spellings of each unit, separated by spaces. */
function unitsOf(factors: Readonly<Record<string, number>>): Units {
  const entries = Object.entries(factors);
  return new Map(entries.flatMap(([names, factor]) => names.split(" ").map((name) => [name, factor] as const)));
}

/** Every beginning of the word, each also as a plural: "m", "min", "mins", "minutes". */
function abbreviations(word: string): string {
  const beginnings = Array.from(word, (_letter, index) => word.slice(0, index + 1));
  return beginnings.map((beginning) => `${beginning} ${beginning}s`).join(" ");
}

const TIME_UNITS = unitsOf({
  [abbreviations("second")]: 1_000,
  [abbreviations("minute")]: 60_000,
  [`${abbreviations("hour")} hr hrs`]: 3_600_000,
  [abbreviations("day")]: 86_400_000,
  [abbreviations("week")]: 7 * 86_400_000,
  [abbreviations("year")]: 365 * 86_400_000,
  ms: 1, // comes last, to replace the plural of "m"
});

/** Units are as in Kubernetes: G is decimal, and Gi is binary. */
const DECIMAL_UNITS = { b: 1, "k kb": 1e3, "m mb": 1e6, "g gb": 1e9, "t tb": 1e12 };
const BINARY_UNITS = { "ki kib": 2 ** 10, "mi mib": 2 ** 20, "gi gib": 2 ** 30, "ti tib": 2 ** 40 };
const BYTE_UNITS = unitsOf({ ...DECIMAL_UNITS, ...BINARY_UNITS, "byte bytes": 1 });

function amountIn(text: string, units: Units, defaultUnit = ""): number {
  const [, amount, unit] = /^(\d+(?:\.\d+)?)\s*([a-z]*)$/i.exec(text.trim()) ?? [];
  return Number(amount) * (units.get(unit?.toLowerCase() || defaultUnit) ?? Number.NaN);
}

/**
 * Returns the milliseconds in "10m", "1.5 hours" or "1h30m". A number alone needs `defaultUnit`. Unclear texts are
 * refused: "1h30", and "6M", which means months in other programs.
 */
export function parseDuration(text: string, defaultUnit?: "s"): number {
  const terms = text.trim().split(/(?<=[a-z])\s*(?=\d)/i);
  if (terms.some((term) => term.endsWith("M"))) return Number.NaN;
  const unit = terms.length === 1 ? defaultUnit : undefined;
  return Math.round(terms.reduce((sum, term) => sum + amountIn(term, TIME_UNITS, unit), 0));
}

/** Returns the bytes in "1073741824", "512MiB", "1.5 GiB", "10GB", "10G" or "10Gi". */
export function parseSize(text: string): number {
  return Math.round(amountIn(text, BYTE_UNITS, "b"));
}

export function isBitRate(text: string): boolean {
  return /[KMGT]i?b\s*\/|bit|bps/.test(text);
}

/** Returns the bytes per second in "20MB" or "20MB/s". */
export function parseRate(text: string): number {
  return isBitRate(text) ? Number.NaN : parseSize(text.replace(/\/\s*s(ec)?\s*$/i, ""));
}

/** Like `parseRate`, but a number without a unit means megabytes. */
export function parseMegabyteRate(text: string): number {
  const megabytes = Number(text.replace(/\/s(ec)?$/i, ""));
  return Number.isNaN(megabytes) ? parseRate(text) : megabytes * 1e6;
}
