// Stack traces are mapped only when they are printed. `--enable-source-maps` would load the maps at every start, and
// `Error.prepareStackTrace` at the first aborted stream, because Node.js reads the stack of its error.
import { readFileSync } from "node:fs";
import { SourceMap } from "node:module";
import { dirname, resolve } from "node:path";
import { fileURLToPath } from "node:url";

const FRAME = /^( +at (?:async )?(?:[^(\n]*\()?)((?:file:\/\/)?\/.+\.c?js):(\d+):(\d+)/gm;

const maps = new Map<string, SourceMap>();

/** Rewrites the frames of compiled files to their TypeScript sources. Leaves frames without a readable map as they are. */
export function withSourceLines(stack: string): string {
  return stack.replace(FRAME, (frame, start: string, place: string, line: string, column: string) => {
    try {
      const path = place.startsWith("file:") ? fileURLToPath(place) : place;
      const map = maps.get(path) ?? new SourceMap(JSON.parse(readFileSync(`${path}.map`, "utf8")));
      maps.set(path, map);
      const origin = map.findOrigin(Number(line), Number(column));
      if (!("fileName" in origin)) return frame;
      return `${start}${resolve(dirname(path), origin.fileName)}:${origin.lineNumber}:${origin.columnNumber}`;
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
