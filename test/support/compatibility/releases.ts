import { readdirSync } from "node:fs";
import { join } from "node:path";

const FOLDER = "test/fixtures/releases";

/** The versions that have been recorded. Each has a `data.json.br`, and the last one an `interface.json`. */
export const RELEASES = readdirSync(FOLDER).filter((name) => /^\d/.test(name));

export const LAST_RELEASE = RELEASES.toSorted(new Intl.Collator("en", { numeric: true }).compare).at(-1) as string;

export function fixtureOf(release: string, file: "interface.json" | "data.json.br"): string {
  return join(FOLDER, release, file);
}
