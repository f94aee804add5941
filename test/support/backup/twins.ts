import { readFileSync } from "node:fs";
import { join } from "node:path";

/** Two files of equal size and SHA-1, with different bytes. */
export const TWINS = ["good.pdf", "bad.pdf"].map((name) =>
  readFileSync(join(__dirname, "../../fixtures/sha1-collision", name)),
) as [Buffer, Buffer];
