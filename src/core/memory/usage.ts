import { readFileSync } from "node:fs";
import { CaskError } from "../errors.ts";
import { KIB } from "../limits.ts";
import { memorySizes, PROGRAM_BYTES } from "./budget.ts";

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

/** Throws OVERLOADED unless `what` can take so many bytes for a moment, in which half of the program may be paged out. */
export function assertRoomFor(what: string, bytes: number): void {
  if (usedBytes() + bytes <= memorySizes().budgetBytes + PROGRAM_BYTES / 2) return;
  throw new CaskError(
    "OVERLOADED",
    `this node has too little free memory for ${what}: give it more (CASK_MEMORY), or restart it`,
  );
}
