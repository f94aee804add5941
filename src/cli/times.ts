import { CaskError } from "../core/errors.ts";

const UNITS_MS = { second: 1_000, minute: 60_000, hour: 3_600_000, day: 86_400_000, week: 604_800_000 };

/** Returns NaN for a text that is no time, or that people would read in different ways, such as 12/11/2026. */
function msIn(text: string, nowMs: number): number {
  if (text === "now") return nowMs;
  if (text === "yesterday") return nowMs - UNITS_MS.day;
  const [, count, unit = "?"] = /^(\d+(?:\.\d+)?) ?([a-z]+?)s? ago$/.exec(text) ?? [];
  const [, unitMs] = Object.entries(UNITS_MS).find(([name]) => name.startsWith(unit)) ?? [];
  if (unitMs) return nowMs - Number(count) * unitMs;
  const ofHttp = new Date(text);
  if (ofHttp.toUTCString().toLowerCase() === text) return ofHttp.getTime();
  const dated = /^\d\d:\d\d(:\d\d)?$/.test(text) ? `${localTime(new Date(nowMs)).slice(0, 10)} ${text}` : text;
  const [, day, time = "00:00"] = /^(\d{4}-\d\d-\d\d)(?:[t ](\d\d:\d\d.*))?$/.exec(dated.replaceAll("/", "-")) ?? [];
  const isDay = day !== undefined && new Date(day).toJSON()?.startsWith(day);
  return isDay ? Date.parse(`${day}T${time.replace(" ", "").toUpperCase()}`) : Number.NaN;
}

/** Reads the forms that docs/history.md lists. Without a zone, a time is local. */
export function timeIn(text: string, nowMs: number): Date {
  const ms = msIn(text.trim().toLowerCase(), nowMs);
  if (!(ms >= 0)) {
    throw new CaskError(
      "BAD_REQUEST",
      `${text} is not a time that cask can read: use, for example, '2 hours ago' or 2026-12-24T09:00`,
    );
  }
  if (ms > nowMs + 60_000) throw new CaskError("BAD_REQUEST", `${localTime(new Date(ms))} is in the future`);
  return new Date(ms);
}

/** With its zone, so that `timeIn` reads it again. */
export function localTime(time: Date): string {
  const minutes = -time.getTimezoneOffset();
  const zone = (minutes < 0 ? "-" : "+") + new Date(Math.abs(minutes) * 60_000).toISOString().slice(11, 16);
  return (
    new Date(time.getTime() + minutes * 60_000)
      .toISOString()
      .slice(0, 23)
      .replace(/\.000$/, "") + zone
  );
}
