import { readdirSync } from "node:fs";
import { join } from "node:path";

const FOLDER = "test/fixtures/releases";

/** The versions that have been recorded. Each has an `interface.json` and a `data.json.br`. */
export const RELEASES = readdirSync(FOLDER).filter((name) => /^\d/.test(name));

export function fixtureOf(release: string, file: "interface.json" | "data.json.br"): string {
  return join(FOLDER, release, file);
}
