/**
 * Dates are formatted by hand. The methods of Date give the same texts, but would take an eighth of a listing's time.
 */

const DAYS = "Sun Mon Tue Wed Thu Fri Sat".split(" ");
const MONTHS = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec".split(" ");
const TWO_DIGITS = Array.from({ length: 60 }, (_, i) => String(i).padStart(2, "0"));

/** Formats a date for headers, in the years 1000 to 9999. */
export function httpDate(ms: number): string {
  const at = new Date(ms);
  const day = `${TWO_DIGITS[at.getUTCDate()]} ${MONTHS[at.getUTCMonth()]} ${at.getUTCFullYear()}`;
  return `${DAYS[at.getUTCDay()]}, ${day} ${timeOf(at)} GMT`;
}

/** Formats an ISO date in whole seconds, like `httpDate`, because sync tools compare the two. */
export function isoDate(ms: number): string {
  const at = new Date(ms);
  return `${at.getUTCFullYear()}-${TWO_DIGITS[at.getUTCMonth() + 1]}-${TWO_DIGITS[at.getUTCDate()]}T${timeOf(at)}.000Z`;
}

function timeOf(at: Date): string {
  return `${TWO_DIGITS[at.getUTCHours()]}:${TWO_DIGITS[at.getUTCMinutes()]}:${TWO_DIGITS[at.getUTCSeconds()]}`;
}

const ZONE = /(\b(GMT|UTC?|[ECMP][SD]T)\b|\dZ$|:\d\d(\.\d+)? ?[+-]\d\d:?\d\d\b)/i;

/** Like `Date.parse`, but a time without a zone is in UTC, so that all nodes read the same time. */
export function parseDate(text: string): number {
  const date = text.trim();
  if (ZONE.test(date)) return Date.parse(date);
  return Date.parse(/^\d{4}-\d\d-\d\dT/i.test(date) ? `${date}Z` : `${date} GMT`);
}
