import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync, writeSync } from "node:fs";
import path from "node:path";

/** Runs a long check or a measurement, or lists them: `npm run campaign [NAME [-- OPTIONS]]`. */

const ROOT = path.resolve(import.meta.dirname, "../..");

const NODE_OPTIONS: Readonly<Record<string, readonly string[]>> = {
  sim: ["--max-semi-space-size=64", "--initial-heap-size=512", "--single-threaded-gc"],
  backup: ["--max-semi-space-size=64", "--initial-heap-size=512", "--single-threaded-gc"],
  capacity: ["--max-semi-space-size=64", "--initial-heap-size=512", "--single-threaded-gc"],
  homes: ["--max-semi-space-size=64", "--initial-heap-size=512", "--single-threaded-gc"],
  races: ["--max-semi-space-size=64", "--initial-heap-size=512", "--single-threaded-gc"],
  "parallel-use": ["--min-semi-space-size=32", "--max-semi-space-size=64", "--single-threaded-gc"],
  "bench-inventory": ["--expose-gc"],
};

interface Program {
  readonly name: string;
  readonly file: string;
  readonly usage: string;
  readonly summary: string;
}

/** Programs begin their comment with the command and one sentence. */
function programIn(folder: string, fileName: string): Program[] {
  const file = path.join(ROOT, folder, fileName);
  const comment = readFileSync(file, "utf8").replaceAll(/\n \* ?/g, " ");
  const [, usage = "", summary = ""] = /\/\*\* +`npm run ([^`]+)`: (.*?)(?:[.:](?= )|\*\/)/.exec(comment) ?? [];
  const [name = ""] = usage.replace(/^campaign /, "").split(" ");
  return name === "" ? [] : [{ name, file, usage, summary }];
}

const folders = ["test/campaigns", "test/bench"];
const programs = folders.flatMap((folder) => readdirSync(folder).flatMap((name) => programIn(folder, name)));

const [name, ...options] = process.argv.slice(2);
const chosen = programs.find((program) => program.name === name);
if (chosen) {
  const run = (command: string, args: readonly string[]) => spawnSync(command, args, { stdio: "inherit" }).status ?? 1;
  const buildStatus = process.env["SKIP_BUILD"] === "1" ? 0 : run("npm", ["run", "--silent", "build"]);
  process.exitCode =
    buildStatus || run(process.execPath, [...(NODE_OPTIONS[chosen.name] ?? []), chosen.file, ...options]);
} else {
  const sorted = programs.toSorted((a, b) => a.name.localeCompare(b.name));
  const lines = sorted.map(({ usage, summary }) => `npm run ${usage}\n    ${summary}\n`);
  if (name !== undefined) lines.push(`\nThere is no ${name}.\n`);
  writeSync(process.stdout.fd, lines.join(""));
  process.exitCode = name === undefined ? 0 : 1;
}
