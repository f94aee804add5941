import { spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { parseArgs } from "node:util";
import { MUTANTS, type Mutant, mutated } from "../support/mutants.ts";

/**
 * `npm run campaign mutants [-- --seeds 300] [--only NAME|protocol|past|events|capacity|backup|health]`: puts each known defect back
 * into a copy of the code and expects the simulator to find it. Exits with code 1 if one is not found.
 */

const { values } = parseArgs({ options: { seeds: { type: "string", default: "300" }, only: { type: "string" } } });
const ROOT = path.resolve(import.meta.dirname, "../..");
const write = (line: string) => process.stdout.write(`${line}\n`);

const chosen = MUTANTS.filter(({ name, hunter }) => values.only === undefined || [name, hunter].includes(values.only));
const missed: string[] = [];
for (const mutant of chosen) {
  const begun = performance.now();
  const found = hunt(mutant);
  const seconds = ((performance.now() - begun) / 1_000).toFixed(0);
  write(`${mutant.name.padEnd(30)} ${found ?? "NOT FOUND"} (${seconds} s): ${mutant.what}`);
  if (found === null) missed.push(mutant.name);
}
write(missed.length === 0 ? `all ${chosen.length} defects found` : `not found: ${missed.join(", ")}`);
process.exitCode = missed.length === 0 ? 0 : 1;

/** Returns the output line with the number of seeds, or null if the defect was not found. */
function hunt(mutant: Mutant): string | null {
  const folder = mkdtempSync(path.join(tmpdir(), "cask-mutant-"));
  try {
    for (const name of ["src", "test", "package.json", "jest.config.js", "tsconfig.json"]) {
      cpSync(path.join(ROOT, name), path.join(folder, name), { recursive: true });
    }
    symlinkSync(path.join(ROOT, "node_modules"), path.join(folder, "node_modules"));
    for (const edit of mutant.edits) {
      const file = path.join(folder, edit.file);
      writeFileSync(file, mutated(readFileSync(file, "utf8"), edit));
    }
    if (mutant.test) return failureOf(mutant.test, folder);
    const args =
      mutant.hunter === undefined
        ? [
            "--max-semi-space-size=64",
            "test/campaigns/sim.ts",
            ...kindFor(mutant),
            "--processes",
            "1",
            "--seeds",
            values.seeds as string,
            "--until-breach",
          ]
        : [
            `test/campaigns/${mutant.hunter}.ts`,
            ...(mutant.hunter === "trim-interleavings" ? ["20000"] : ["--seeds", values.seeds as string]),
            "--until-breach",
          ];
    const { stdout, stderr } = spawnSync(process.execPath, args, { cwd: folder, encoding: "utf8" });
    const line = /^found after .*$/m.exec(stdout)?.[0];
    if (line === undefined && stderr !== "")
      throw new Error(`the simulator failed with the defect "${mutant.name}": ${stderr}`);
    return line ?? null;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

function failureOf(test: string, cwd: string): string | null {
  // The copy lacks the file that ALLOWED_SKIPS names.
  const options = { cwd, env: { ...process.env, ALLOWED_SKIPS: "" }, encoding: "utf8", maxBuffer: Infinity } as const;
  const { stderr } = spawnSync(process.execPath, ["node_modules/.bin/jest", "-i", test], options);
  const [summary] = /^Tests: .*\d+ passed/m.exec(stderr) ?? [];
  if (!summary) throw new Error(`no test of ${test} has passed, so it shows nothing: ${stderr}`);
  const [, count] = /(\d+) failed/.exec(summary) ?? [];
  return count ? `found by ${count} of the tests in ${test}` : null;
}

function kindFor({ seeds, edits }: Mutant): string[] {
  if (seeds) return ["--only", seeds];
  return edits.some(({ file }) => /^src\/(metadata|objects|buckets)\//.test(file)) ? [] : ["--only", "blobs"];
}
