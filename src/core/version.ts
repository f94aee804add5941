import { readFileSync } from "node:fs";
import path from "node:path";
import { fileURLToPath } from "node:url";
import { programFile } from "./runtime/program-files.ts";

/** The version in package.json (a test keeps them equal). */
export const VERSION = "0.11.0";

/** The version and, if it is known, the commit: "0.11.0+f8d1bea". `npm run build` writes the commit. */
export const BUILD = buildIn(fileURLToPath(programFile(".").href));

/** `folder`: the one with the compiled code. */
export function buildIn(folder: string): string {
  try {
    const commit = readFileSync(path.join(folder, "commit"), "utf8").trim();
    return /^[\w-]{1,40}$/.test(commit) ? `${VERSION}+${commit}` : VERSION;
  } catch (_notBuilt) {
    return VERSION;
  }
}
