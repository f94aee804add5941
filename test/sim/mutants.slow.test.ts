import { readFileSync } from "node:fs";
import path from "node:path";
import { MUTANTS, mutated } from "../support/mutants.ts";
import { PROJECT_ROOT } from "../support/rules/source-files.ts";

/** `npm run campaign mutants` checks that the simulator detects them. */
test.each(MUTANTS)('the edits of the known defect "$name" still apply to the source', ({ edits }) => {
  for (const edit of edits) {
    const text = readFileSync(path.join(PROJECT_ROOT, edit.file), "utf8");
    expect(mutated(text, edit)).not.toBe(text);
  }
});
