import type { Key } from "../../../core/key.ts";

/** The fast path leaves longer requests to node:http. Those with only harmless headers are shorter. */
export const PLAIN_HEAD_MAX_BYTES = 2048;

/** Headers that affect neither the response nor where the request ends. */
const HARMLESS = [
  "user-agent(?!: mozilla/)", // browsers are checked by BrowserCheck
  "accept(?:-encoding|-language|-charset)?",
  "cache-control",
  "pragma",
  "referer",
  "dnt",
  "priority",
  "via",
  "traceparent",
  "tracestate",
  "baggage",
  "b3",
  "forwarded",
  "x-(?:forwarded-(?:for|host|port|proto|server)|real-ip|request-id|correlation-id|b3-[a-z]+)",
  "sec-(?:fetch-[a-z]+|gpc|ch-ua(?:-[a-z]+)*)",
].join("|");
const VALUE = "[\\x20-\\x7e]*\\r\\n";
const OTHERS = `(?:(?:connection: ?keep-alive\\r\\n)|(?:${HARMLESS}): ${VALUE})*`;

/** The pattern is case-sensitive, as methods and paths are. */
const REQUEST_LINE = /^GET \/file\/(sha1:[0-9a-f]{40})\/? HTTP\/1\.1\r\n/;
/** Matches headers with exactly one `host`, and nothing after the empty line. */
const HEADERS = new RegExp(`${OTHERS}host: ${VALUE}${OTHERS}\\r\\n$`, "iy");

/** Returns the blob hash if the text is exactly one unconditional GET request for a whole blob. */
export function simpleGet(request: string): Key | null {
  const line = REQUEST_LINE.exec(request);
  if (!line) return null;
  HEADERS.lastIndex = line[0].length;
  return HEADERS.test(request) ? (line[1] as Key) : null;
}

/** Only the last line is empty. Lines end in CR LF, which all parsers treat alike. */
const ONE_HEAD = /^(?:[^\r\n]+\r\n)+\r\n$/;

/** Whether the headers of a request can end only at the end of the text. */
export function endsWhereAHeadEnds(text: string): boolean {
  return ONE_HEAD.test(text);
}
