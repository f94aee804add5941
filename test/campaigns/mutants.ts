import { execFile } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import path from "node:path";
import { parseArgs } from "node:util";
import { forEachOf } from "../../src/core/async/concurrently.ts";
import { MUTANTS, type Mutant, mutated } from "../support/mutants.ts";

/**
 * `npm run campaign mutants [-- --seeds 300] [--only NAMES] [--processes 2]`: puts each known defect back into a copy of
 * the code and expects the simulator to find it. Exits with code 1 if one is not found. NAMES are defects, or
 * simulators such as `protocol`, separated by commas. Uses one process per core by default.
 */

const { values } = parseArgs({
  options: {
    seeds: { type: "string", default: "300" },
    only: { type: "string" },
    processes: { type: "string", default: String(availableParallelism()) },
  },
});
const processCount = Number(values.processes);
if (!(processCount >= 1)) throw new Error("--processes: expected a positive integer");
const ROOT = path.resolve(import.meta.dirname, "../..");
const write = (line: string) => process.stdout.write(`${line}\n`);

const chosen = values.only?.split(",").flatMap(mutantsNamed) ?? MUTANTS;
const missed: string[] = [];
await forEachOf(chosen, processCount, async (mutant) => {
  const begun = performance.now();
  const found = await hunt(mutant);
  const seconds = ((performance.now() - begun) / 1_000).toFixed(0);
  write(`${mutant.name.padEnd(30)} ${found ?? "NOT FOUND"} (${seconds} s): ${mutant.what}`);
  if (found === null) missed.push(mutant.name);
});
write(missed.length === 0 ? `all ${chosen.length} defects found` : `not found: ${missed.join(", ")}`);
process.exitCode = missed.length === 0 ? 0 : 1;

function mutantsNamed(wanted: string): Mutant[] {
  const mutants = MUTANTS.filter(({ name, hunter }) => [name, hunter].includes(wanted));
  if (mutants.length === 0) throw new Error(`--only: no defect or simulator is named "${wanted}"`);
  return mutants;
}

/** Returns the output line with the number of seeds, or null if the defect was not found. */
async function hunt(mutant: Mutant): Promise<string | null> {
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
    if (mutant.test) return await failureOf(mutant.test, folder);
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
            "--seeds",
            values.seeds as string,
            ...(mutant.options ?? []),
            "--until-breach",
          ];
    const { stdout, stderr } = await runNode(args, folder);
    const line = /^found after .*$/m.exec(stdout)?.[0];
    if (line === undefined && stderr !== "")
      throw new Error(`the simulator failed with the defect "${mutant.name}": ${stderr}`);
    return line ?? null;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Resolves with the output, whatever the exit code. */
function runNode(args: string[], cwd: string): Promise<{ stdout: string; stderr: string }> {
  // The copy lacks the file that ALLOWED_SKIPS names.
  const options = { cwd, env: { ...process.env, ALLOWED_SKIPS: "" }, maxBuffer: Infinity };
  return new Promise((resolve) => {
    execFile(process.execPath, args, options, (_error, stdout, stderr) => resolve({ stdout, stderr }));
  });
}

async function failureOf(test: string, cwd: string): Promise<string | null> {
  const { stderr } = await runNode(["node_modules/.bin/jest", "-i", test], cwd);
  const [summary] = /^Tests: .*\d+ passed/m.exec(stderr) ?? [];
  if (!summary) throw new Error(`no test of ${test} has passed, so it shows nothing: ${stderr}`);
  const [, count] = /(\d+) failed/.exec(summary) ?? [];
  return count ? `found by ${count} of the tests in ${test}` : null;
}

function kindFor({ seeds, edits }: Mutant): string[] {
  if (seeds) return ["--only", seeds];
  return edits.some(({ file }) => /^src\/model\/(metadata|objects|buckets)\//.test(file)) ? [] : ["--only", "blobs"];
}
