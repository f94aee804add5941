import { readFileSync } from "node:fs";
import { decodeLeniently } from "../core/text.ts";

/** Returns text as editors save it: UTF-8 or UTF-16, without a byte order mark, and with `\n` between lines. */
export function readTextFile(path: string): string {
  return decodeLeniently(readFileSync(path));
}
