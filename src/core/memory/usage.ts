import { readFileSync } from "node:fs";
import { KIB } from "../limits.ts";
import { PROGRAM_BYTES } from "./budget.ts";

/**
 * How much of its budget this process uses. The resident size would hide a shortage, because Linux then drops the pages
 * of the program, and reads them again and again.
 */
export function usedBytes(): number {
  try {
    const kib = /^RssAnon:\s+(\d+)/m.exec(readFileSync("/proc/self/status", "latin1"))?.[1];
    return kib === undefined ? process.memoryUsage.rss() : PROGRAM_BYTES + Number(kib) * KIB;
  } catch (_notLinux) {
    return process.memoryUsage.rss();
  }
}
