import { readFile } from "node:fs/promises";
import { createInterface } from "node:readline";
import { buffer } from "node:stream/consumers";
import { parseDuration } from "../../../core/quantities.ts";
import { decodeDocument } from "../../../core/text.ts";
import type { Call } from "./call.ts";

/** /dev/stdin can't be opened if it is a socket or another user's pipe. */
export async function readText(call: Call, file: string): Promise<string> {
  const isStandardInput = file === "-" || file === "/dev/stdin";
  if (isStandardInput) return decodeDocument(await buffer(call.io.stdin()), "the standard input");
  return decodeDocument(await readFile(file), file);
}

/** Reads what is missing of an access key and its secret from the standard input, one on each line. */
export async function completeCredentials(call: Call, given: readonly string[]) {
  const all = [...given];
  if (all.length < 2) {
    const lines = createInterface({ input: call.io.stdin() });
    for await (const line of lines) if (all.push(line) === 2) break;
    lines.close();
  }
  return { accessKey: all[0] ?? "", secretKey: all[1] ?? "" };
}

export function durationMsOf(call: Call, flag: string): number | undefined {
  const given = call.value(flag);
  if (given === undefined) return undefined;
  const ms = parseDuration(given);
  if (ms >= 0) return ms;
  throw new Error(`--${flag} ${given}: expected a duration such as 7d10h`);
}

export function dateOf(call: Call, flag: string): Date | undefined {
  const given = call.value(flag);
  if (given === undefined) return undefined;
  if (/^\d{4}-\d\d-\d\d/.test(given) && Date.parse(given) >= 0) return new Date(given);
  throw new Error(`--${flag} ${given}: expected a date such as 2030-12-24`);
}
