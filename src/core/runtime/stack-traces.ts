// Stack traces are mapped only when they are printed. `--enable-source-maps` would load the maps at every start, and
// `Error.prepareStackTrace` at the first aborted stream, because Node.js reads the stack of its error.
import { readFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { CompactSourceMap } from "./source-map.ts";

const FRAME = /^( +at (?:async )?(?:[^(\n]*\()?)((?:file:\/\/)?\/.+\.c?js):(\d+):(\d+)/gm;

const maps = new Map<string, CompactSourceMap>();

/**
 * Rewrites the frames of compiled files to their TypeScript sources. Leaves frames without a readable map as they are.
 */
export function withSourceLines(stack: string): string {
  return stack.replace(FRAME, (frame, start: string, place: string, line: string, column: string) => {
    try {
      const path = place.startsWith("file:") ? fileURLToPath(place) : place;
      const map = maps.get(path) ?? new CompactSourceMap(JSON.parse(readFileSync(`${path}.map`, "utf8")));
      maps.set(path, map);
      const origin = map.originOf(Number(line), Number(column));
      if (!origin) return frame;
      return `${start}${resolve(dirname(path), origin.file)}:${origin.line}:${origin.column}`;
    } catch (_unreadable) {
      return frame;
    }
  });
}

/** Maps the stack that Node.js prints when the process crashes. */
export function mapUncaughtErrors(): void {
  process.on("uncaughtExceptionMonitor", (error: unknown) => {
    if (error instanceof Error && error.stack) Reflect.set(error, "stack", withSourceLines(error.stack));
  });
}
