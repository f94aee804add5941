import type { Call } from "./server.ts";

/**
 * A request whose cost must not depend on the size of the store. `{name}` in its line or its text stands for a value
 * that an earlier probe has captured, for the `round`, or for a `recent` time.
 */
export interface Probe extends Call {
  /** Its named groups capture values from the response. */
  readonly captures?: RegExp;
  /** It searches or samples up to a limit, so its cost grows until a store has some ten thousand rows of a kind. */
  readonly isCapped?: boolean;
}

type Details = Omit<Probe, "api" | "line">;

function probeOf(api: Call["api"]) {
  return (line: string, details: Details = {}): Probe => ({ api, line, ...details });
}

export const s3 = probeOf("s3");
export const http = probeOf("http");
export const page = probeOf("console");
export const peer = probeOf("peer");

export function form(line: string, fields: Record<string, string>): Probe {
  const headers = { "content-type": "application/x-www-form-urlencoded" };
  return page(line, { headers, body: String(new URLSearchParams(fields)) });
}
