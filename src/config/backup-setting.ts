import { resolve } from "node:path";
import { CaskError } from "../core/errors.ts";
import { formatCount, formatDuration } from "../core/format.ts";
import { parseDuration, parseMegabyteRate } from "../core/quantities.ts";
import { checkSpelling } from "./backup-target.ts";

const DEFAULTS = { every: "1m", keep: "7d,4w,12m", rate: "50" };
const OPTION_NAMES = ["endpoint", ...Object.keys(DEFAULTS)];
const KEEP_UNITS: Readonly<Record<string, string>> = { h: "hour", d: "day", w: "week", m: "month", y: "year" };
const EVERY_MIN_MS = 1_000;
const EVERY_MAX_MS = 86_400_000;

/** CASK_BACKUP. */
export interface BackupSetting {
  /** An absolute folder, or `s3://bucket/prefix`. */
  readonly target: string;
  readonly endpoint?: string | undefined;
  readonly everyMs: number;
  readonly keep: readonly KeepRule[];
  /** Without `keep=`, nobody has chosen a retention for the snapshots of `cask backup`, so they stay. */
  readonly isDefaultKeep: boolean;
  readonly bytesPerSecond: number;
}

/** Keeps the last snapshot of each of `count` periods. */
export interface KeepRule {
  readonly count: number;
  /** The first letter of hour, day, week, month or year. */
  readonly unit: string;
}

/** Reads a text such as `7d,4w,12m`. Throws BAD_REQUEST, whose message begins with `option`. */
export function parseKeep(text: string, option = "--keep "): KeepRule[] {
  return text.split(",").map((part) => {
    const [, count, unit] = /^([1-9]\d{0,4})([hdwmy])$/.exec(part.trim()) ?? [];
    if (count !== undefined && unit !== undefined) return { count: Number(count), unit };
    throw new CaskError(
      "BAD_REQUEST",
      `${option}${text}: expected numbers of hours, days, weeks, months or years, such as 7d,4w,12m`,
    );
  });
}

/** Reads `TARGET [NAME=VALUE…]`. Throws an Error that says what is expected. */
export function readBackupSetting(text: string): BackupSetting {
  const [, quoted, bare = "", rest = ""] = /^(?:"([^"]+)"|(\S+))(.*)$/s.exec(text.trim()) ?? [];
  const target = readTarget(quoted ?? bare);
  checkSpelling(quoted ?? bare);
  const options = readOptions(rest.match(/\S+/g) ?? []);
  const endpoint = options.get("endpoint");
  if (endpoint !== undefined) checkEndpoint(endpoint, target);
  return {
    target,
    endpoint,
    everyMs: readInterval(options.get("every") ?? DEFAULTS.every),
    keep: parseKeep(options.get("keep") ?? DEFAULTS.keep, "keep="),
    isDefaultKeep: !options.has("keep"),
    bytesPerSecond: readRate(options.get("rate") ?? DEFAULTS.rate),
  };
}

/** Spells out `every=` and `keep=`, because `m` means minutes in the first and months in the second. */
export function scheduleInWords({ everyMs, keep }: BackupSetting): string {
  const periods = keep.map(({ count, unit }) => formatCount(count, KEEP_UNITS[unit] as string));
  return `every ${formatDuration(everyMs)}; keeps ${periods.join(", ")}`;
}

/** Names a target in the status. All spellings of one target get the same label, and it contains no credentials. */
export function targetLabel(target: string, endpoint: string | undefined): string {
  if (!target.startsWith("s3://")) return resolve(target);
  const server = URL.parse(endpoint ?? "")?.origin;
  return target.replace(/\/$/, "") + (server ? ` at ${server}` : "");
}

function readTarget(text: string): string {
  // Docker's --env-file keeps the quotes around a value, which would make the options part of the target.
  if (/(^|\s)\w+=|^['"]/.test(text)) throw new Error("expected the target first, and no quotes around its options");
  if (/^s3:\/\/[\w.-]+(\/|$)/.test(text)) return text;
  if (text === "" || /^\w{2,}:/.test(text)) throw new Error("expected a folder, or s3://BUCKET/PREFIX");
  // A word such as "off" or "true" must not start a backup into the working directory.
  if (!/[/\\]/.test(text))
    throw new Error(`expected a path such as ./${text}, or s3://BUCKET/PREFIX; for no backup, do not set it`);
  return resolve(text);
}

function readOptions(args: readonly string[]): Map<string, string> {
  const options = new Map<string, string>();
  for (const arg of args) {
    const [, name = "", value = ""] = /^(\w+)=(.+)$/.exec(arg) ?? [];
    if (options.has(name)) throw new Error(`expected ${name}= only once`);
    if (!OPTION_NAMES.includes(name)) {
      throw new Error(
        `expected only ${OPTION_NAMES.join("=, ")}= after the target, which needs double quotes if it has spaces`,
      );
    }
    options.set(name, value);
  }
  return options;
}

function checkEndpoint(endpoint: string, target: string): void {
  if (!target.startsWith("s3://")) throw new Error("expected endpoint= only with a target that begins with s3://");
  const url = URL.parse(endpoint);
  if (url && /^https?:$/.test(url.protocol) && url.username + url.password === "") return;
  throw new Error("endpoint: expected a URL such as https://s3.example.org, without a password");
}

function readInterval(text: string): number {
  const ms = parseDuration(text);
  if (ms >= EVERY_MIN_MS && ms <= EVERY_MAX_MS) return ms;
  throw new Error(`every=${text}: expected a time from 1s to 1d, such as 30s or 5m`);
}

function readRate(text: string): number {
  const rate = parseMegabyteRate(text);
  if (rate > 0 && Number.isFinite(rate)) return rate;
  throw new Error(`rate=${text}: expected a number of megabytes per second`);
}
