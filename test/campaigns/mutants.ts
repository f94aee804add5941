import { execFile } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import path from "node:path";
import { parseArgs } from "node:util";
import { forEachOf } from "../../src/core/async/concurrently.ts";
import { messageOf } from "../../src/core/errors.ts";
import { MUTANTS, type Mutant, mutated } from "../support/mutants.ts";

/**
 * `npm run campaign mutants [-- --seeds 300] [--only NAMES] [--processes 2] [--record]`: puts each known defect back
 * into a copy of the code and expects the simulator to find it, in a seed that passes without the defect. Exits with
 * code 1 if one is not found. NAMES are defects, or simulators such as `protocol`, separated by commas. Uses one
 * process per core by default.
 *
 * A search begins at the seed that has found the defect before. If the code has changed too much for that, the next
 * seeds are as good as any others. `--record` saves the seeds of this run for later ones.
 */

interface Output {
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs Node.js with these arguments, and resolves with the output, whatever the exit code. */
type Run = (args: readonly string[]) => Promise<Output>;

/** The code with one defect, and without it. */
interface Trial {
  readonly runWithDefect: Run;
  readonly runControl: Run;
}

/** A defect can make a simulator run for ever. Without one, 300 seeds can take an hour on a busy machine. */
const RUN_MAX_MS = 120 * 60_000;

/** Simulators make many short-lived objects. */
const HEAP_OPTION = "--max-semi-space-size=64";

const { values } = parseArgs({
  options: {
    seeds: { type: "string", default: "300" },
    only: { type: "string" },
    record: { type: "boolean", default: false },
    processes: { type: "string", default: String(availableParallelism()) },
  },
});
const processCount = Number(values.processes);
if (!(processCount >= 1)) throw new Error("--processes: expected a positive integer");
const ROOT = path.resolve(import.meta.dirname, "../..");
const write = (line: string) => process.stdout.write(`${line}\n`);

const SEEDS_FILE = path.join(ROOT, "test/fixtures/mutant-seeds.json");
/** By the name of the defect. */
const firstSeeds = new Map<string, number>(Object.entries(JSON.parse(readFileSync(SEEDS_FILE, "utf8"))));

const chosen = values.only?.split(",").flatMap(mutantsNamed) ?? MUTANTS;
/** The output of each control run, by its arguments. Many defects show in the same seed. */
const controls = new Map<string, Promise<Output>>();
const missed: string[] = [];
const scratch = mkdtempSync(path.join(tmpdir(), "cask-mutants-"));
process.once("exit", () => rmSync(scratch, { recursive: true, force: true }));
/** Copies are used again, because Node.js and Jest keep compiled files by their paths. */
const idleCopies: string[] = [];
await forEachOf(chosen, processCount, async (mutant) => {
  const begun = performance.now();
  const result = await hunt(mutant).catch((error: unknown) => {
    missed.push(mutant.name);
    return `NOT FOUND: ${messageOf(error)}`;
  });
  const seconds = ((performance.now() - begun) / 1_000).toFixed(0);
  write(`${mutant.name.padEnd(30)} ${result} (${seconds} s): ${mutant.what}`);
});
write(missed.length === 0 ? `all ${chosen.length} defects found` : `not found: ${missed.join(", ")}`);
process.exitCode = missed.length === 0 ? 0 : 1;

function mutantsNamed(wanted: string): Mutant[] {
  const mutants = MUTANTS.filter(({ name, hunter }) => [name, hunter].includes(wanted));
  if (mutants.length === 0) throw new Error(`--only: no defect or simulator is named "${wanted}"`);
  return mutants;
}

/** Returns a line that says what has found the defect. Rejects if nothing has. */
async function hunt(mutant: Mutant): Promise<string> {
  const copy = idleCopies.pop() ?? makeCopy();
  const trial: Trial = {
    runWithDefect: (args) => withEdits(mutant.edits, copy, () => runNode(args, copy)),
    runControl: (args) => controls.getOrInsertComputed(args.join(" "), () => runNode(args, copy)),
  };
  try {
    return await (mutant.test ? failureOf(mutant.test, trial) : violationOf(mutant, trial));
  } finally {
    idleCopies.push(copy);
  }
}

function makeCopy(): string {
  const copy = mkdtempSync(path.join(scratch, "copy-"));
  for (const name of ["src", "test", "package.json", "jest.config.js", "tsconfig.json"]) {
    cpSync(path.join(ROOT, name), path.join(copy, name), { recursive: true });
  }
  symlinkSync(path.join(ROOT, "node_modules"), path.join(copy, "node_modules"));
  return copy;
}

async function withEdits<T>(edits: Mutant["edits"], copy: string, work: () => Promise<T>): Promise<T> {
  const originals = new Map<string, string>();
  try {
    for (const edit of edits) {
      const file = path.join(copy, edit.file);
      const source = readFileSync(file, "utf8");
      originals.getOrInsert(file, source);
      writeFileSync(file, mutated(source, edit));
    }
    return await work();
  } finally {
    for (const [file, source] of originals) writeFileSync(file, source);
  }
}

/** Returns the arguments of Node.js that run the simulator until its first violation. */
function simulatorFor(mutant: Mutant): string[] {
  const { hunter, options = [] } = mutant;
  if (hunter) return [`test/campaigns/${hunter}.ts`, "--seeds", values.seeds, ...options, "--until-breach"];
  const seeds = ["--seeds", values.seeds, ...kindFor(mutant), ...options];
  return ["test/campaigns/sim.ts", ...seeds, "--processes", "1", "--until-breach"];
}

/** A violation counts only if the same seed passes without the defect. */
async function violationOf(mutant: Mutant, { runWithDefect, runControl }: Trial): Promise<string> {
  const simulator = simulatorFor(mutant);
  const firstSeed = String(firstSeeds.get(mutant.name) ?? 1);
  const { stdout, stderr } = await runWithDefect([...simulator, "--from", firstSeed]);
  // A staged schedule has no seed, and runs before the first one.
  const [line, seed = firstSeed] = /^found after (?:seed (\d+))?.*$/m.exec(stdout) ?? [];
  if (line === undefined) throw new Error(stderr === "" ? "all seeds pass" : `the simulator has failed: ${stderr}`);

  const control = await runControl([...simulator, "--from", seed, "--seeds", "1"]);
  if (!control.stdout.includes(": 0 with a violation")) {
    throw new Error(`the simulator also fails without the defect: ${control.stdout}${control.stderr}`);
  }
  if (values.record && seed !== firstSeed) recordSeed(mutant, Number(seed));
  return line;
}

function recordSeed({ name }: Mutant, seed: number): void {
  firstSeeds.set(name, seed);
  const sorted = [...firstSeeds].sort(([a], [b]) => a.localeCompare(b));
  writeFileSync(SEEDS_FILE, `${JSON.stringify(Object.fromEntries(sorted), null, 2)}\n`);
}

function runNode(args: readonly string[], cwd: string): Promise<Output> {
  // The copy lacks the file that ALLOWED_SKIPS names.
  const env = { ...process.env, ALLOWED_SKIPS: "", NODE_COMPILE_CACHE: path.join(scratch, "compiled") };
  const options = { cwd, env, maxBuffer: Infinity, timeout: RUN_MAX_MS };
  return new Promise((resolve, reject) => {
    execFile(process.execPath, [HEAP_OPTION, ...args], options, (error, stdout, stderr) => {
      if (error?.killed) reject(new Error(`no result after ${RUN_MAX_MS / 60_000} minutes`));
      else resolve({ stdout, stderr });
    });
  });
}

/** A failure counts only if the same tests pass without the defect. */
async function failureOf(test: string, { runWithDefect, runControl }: Trial): Promise<string> {
  const args = ["node_modules/.bin/jest", "-i", test];
  const count = failedCountIn(await runWithDefect(args));
  if (count === 0) throw new Error(`all tests in ${test} pass`);
  if (failedCountIn(await runControl(args)) > 0) throw new Error(`${test} also fails without the defect`);
  return `found by ${count} of the tests in ${test}`;
}

function failedCountIn({ stderr }: Output): number {
  const [summary] = /^Tests: .*\d+ passed/m.exec(stderr) ?? [];
  if (!summary) throw new Error(`no test has passed, so the run shows nothing: ${stderr}`);
  return Number(/(\d+) failed/.exec(summary)?.[1] ?? 0);
}

function kindFor({ seeds, edits }: Mutant): string[] {
  if (seeds) return ["--only", seeds];
  return edits.some(({ file }) => /^src\/model\/(metadata|objects|buckets)\//.test(file)) ? [] : ["--only", "blobs"];
}
