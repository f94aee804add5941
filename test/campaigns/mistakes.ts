import { spawnSync } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { parseArgs } from "node:util";
import { type Node, type SourceFile, SyntaxKind } from "typescript/ast";
import * as is from "typescript/ast/is";
import { API } from "typescript/sync";
import { SeededRandom } from "../support/fakes/seeded-random.ts";
import type { ReachedLines } from "../support/reached-lines.ts";

/**
 * `npm run campaign mistakes [-- --count 20] [--seed 1] [--folder src/api/http]`: puts small mistakes into random
 * places of the code, and reports which ones the tests of `npm test` notice. Leaves out those that the
 * type checker finds.
 *
 * Each mistake gets `--seconds` of the tests that reach its line. Then all tests run once, with all
 * remaining mistakes together; `--quick` leaves that out. `--reached FILE` keeps which tests reach a
 * line, so that the next run measures only new test files. An old file makes the campaign slower.
 * `--slow` adds the slow tests that CI runs, except those that need the Git history.
 */

const { values } = parseArgs({
  options: {
    count: { type: "string", default: "20" },
    seed: { type: "string", default: "1" },
    folder: { type: "string", default: "src" },
    seconds: { type: "string", default: "15" },
    quick: { type: "boolean", default: false },
    slow: { type: "boolean", default: false },
    reached: { type: "string" },
  },
});
const ROOT = path.resolve(import.meta.dirname, "../..");
const NOT_COPIED = ["node_modules", ".git", "dist"];
const JEST = [path.join(ROOT, "node_modules/jest/bin/jest.js"), "--runInBand", "--forceExit"];
/** Some mistakes make a test wait for ever, or repeat something without an end. */
const TIMEOUT_MS = 25_000;
/** For test files that were not measured. */
const UNKNOWN_MS = 15_000;
const UNKNOWN_SLOW_MS = 120_000;
/** If a mistake loses the address or the keys of a test's S3 server, the SDK must not look for others. */
const ENV = { ...process.env, AWS_EC2_METADATA_DISABLED: "true", AWS_ENDPOINT_URL: "http://127.0.0.1:1" };
const write = (line: string) => process.stdout.write(`${line}\n`);

/** Replaces a part of a file. */
interface Mistake {
  readonly file: string;
  readonly start: number;
  readonly end: number;
  readonly text: string;
  /** Where the statement begins. */
  readonly statement: number;
}

const OTHER_OPERATOR: Readonly<Record<string, string>> = {
  ...{ "<": "<=", "<=": "<", ">": ">=", ">=": ">", "===": "!==", "!==": "===" },
  ...{ "&&": "||", "||": "&&", "+": "-", "-": "+", "*": "/", "/": "*", "+=": "-=", "-=": "+=" },
};

/** Returns the mistake that can be made at this node, if there is one. */
function mistakeAt(node: Node, source: SourceFile): Pick<Mistake, "start" | "end" | "text"> | undefined {
  const at = (part: Node, text: string) => ({ start: part.getStart(source), end: part.end, text });
  const negated = (part: Node) => at(part, `!(${part.getText(source)})`);
  if (is.isBinaryExpression(node)) {
    const other = OTHER_OPERATOR[node.operatorToken.getText(source)];
    return other === undefined ? undefined : at(node.operatorToken, other);
  }
  if (is.isIfStatement(node)) return negated(node.expression);
  if (is.isConditionalExpression(node)) return negated(node.condition);
  if (is.isPrefixUnaryExpression(node) && node.operator === SyntaxKind.ExclamationToken) return negated(node);
  if (is.isExpressionStatement(node)) return at(node, ";");
  if (is.isAwaitExpression(node)) return at(node, `(${node.expression.getText(source)})`);
  if (is.isNumericLiteral(node)) return at(node, Number(node.text) < 100 ? `(${node.text} + 1)` : `(2 * ${node.text})`);
  if (node.kind === SyntaxKind.TrueKeyword) return at(node, "false");
  if (node.kind === SyntaxKind.FalseKeyword) return at(node, "true");
  if (!is.isCallExpression(node) || node.arguments.length === 0) return undefined;
  const last = node.arguments.at(-1) as Node;
  const start = node.arguments.at(-2)?.end ?? last.getStart(source);
  return { start, end: last.end, text: "" };
}

function mistakesIn(file: string, source: SourceFile): Mistake[] {
  const found: Mistake[] = [];
  const visit = (node: Node, outer: number): void => {
    const statement = is.isStatement(node) ? node.getStart(source) : outer;
    const mistake = mistakeAt(node, source);
    if (mistake) found.push({ file, statement, ...mistake });
    node.forEachChild((child) => visit(child, statement));
  };
  visit(source, 0);
  return found;
}

/** Copies the project, so that its files stay as they are. */
function copyOfProject(): string {
  const folder = realpathSync(mkdtempSync(path.join(tmpdir(), "cask-mistakes-")));
  for (const name of readdirSync(ROOT).filter((each) => !NOT_COPIED.includes(each))) {
    cpSync(path.join(ROOT, name), path.join(folder, name), { recursive: true });
  }
  symlinkSync(path.join(ROOT, "node_modules"), path.join(folder, "node_modules"));
  return folder;
}

function isChosen(test: string): boolean {
  if (!test.includes(".slow.")) return true;
  return values.slow && !test.includes(".nightly.");
}

/** Returns the chosen test files, with what each reaches. Processes and threads are not measured. */
function allTests(): ReachedLines[] {
  const file = path.resolve(values.reached ?? path.join(folder, "reached.jsonl"));
  const read = () => {
    const lines = existsSync(file) ? readFileSync(file, "utf8").trimEnd().split("\n") : [];
    return new Map(lines.map((line) => JSON.parse(line) as ReachedLines).map((each) => [each.test, each]));
  };
  const names = readdirSync(path.join(folder, "test"), { recursive: true })
    .map((name) => `test/${name}`)
    .filter((name) => name.endsWith(".test.ts") && isChosen(name));
  const known = read();
  const others = names.filter((name) => !known.has(name) && !name.startsWith("test/e2e/"));
  if (others.length > 0) {
    const coverage = [
      "--coverage",
      "--coverageReporters=none",
      "--reporters=./test/support/reached-lines.ts",
      "--reporters=default",
    ];
    const options = { cwd: folder, env: { ...ENV, REACHED: file }, maxBuffer: Number.POSITIVE_INFINITY };
    const { status, stderr } = spawnSync(
      process.execPath,
      [...JEST, ...coverage, "--runTestsByPath", ...others],
      options,
    );
    if (status !== 0) throw new Error(`tests fail without a mistake:\n${stderr}`);
  }
  const measured = read();
  const guessedMs = (test: string) => (test.includes(".slow.") ? UNKNOWN_SLOW_MS : UNKNOWN_MS);
  return names.map((test) => measured.get(test) ?? { test, ms: guessedMs(test), lines: {} });
}

function original(file: string): string {
  return originals.get(file) as string;
}

function lineOf(file: string, at: number): number {
  return original(file).slice(0, at).split("\n").length;
}

/** Returns the tests that most likely notice a mistake soon: quick ones that run much of its file. */
function likelyTests(tests: readonly ReachedLines[], { file, statement, start }: Mistake): ReachedLines[] {
  const name = path.relative(folder, file);
  const first = lineOf(file, statement);
  const last = lineOf(file, start);
  const isOfLayer = ({ test }: ReachedLines) =>
    test.startsWith(`test/${path.dirname(name).split(path.sep).slice(1, 3).join("/")}/`);
  const reaching = tests.filter(({ lines }) => lines[name]?.some((line) => line >= first && line <= last));
  const worth = (each: ReachedLines) => {
    const nearness = (each.test.includes(path.basename(name, ".ts")) ? 10 : 1) * (isOfLayer(each) ? 3 : 1);
    return (nearness * (each.lines[name]?.length ?? 1) ** 4) / each.ms;
  };
  let leftMs = Number(values.seconds) * 1_000;
  const sorted = (reaching.length > 0 ? reaching : tests.filter(isOfLayer)).sort((a, b) => worth(b) - worth(a));
  return sorted.filter(({ ms }) => {
    leftMs -= ms;
    return leftMs + ms > 0;
  });
}

/** Returns the first test that fails, or null. */
function failing(tests: readonly ReachedLines[]): { readonly test?: string; readonly why: string } | null {
  if (tests.length === 0) return null;
  const names = tests.map(({ test }) => test);
  if (names.some((name) => name.startsWith("test/e2e/"))) build();
  const args = [...JEST, "--bail", "--runTestsByPath", ...names];
  const timeout = TIMEOUT_MS + tests.reduce((sum, { ms }) => sum + 3 * ms, 0);
  const options = { cwd: folder, env: ENV, encoding: "utf8", timeout, killSignal: "SIGKILL" } as const;
  const { status, stderr } = spawnSync(process.execPath, args, options);
  if (status === 0) return null;
  const test = /^FAIL (\S+)/m.exec(stderr)?.[1];
  return test ? { test, why: `${test}: ${/● (.*)/.exec(stderr)?.[1]}` } : { why: `no end of ${names.join(", ")}` };
}

function build(): void {
  spawnSync("npm", ["run", "build"], { cwd: folder });
}

/** Of mistakes that overlap, only one is made. */
function withMistakes<T>(mistakes: readonly Mistake[], work: () => T): T {
  const byFile = Map.groupBy(mistakes, ({ file }) => file);
  for (const [file, some] of byFile) {
    let changed = original(file);
    let limit = changed.length;
    for (const { start, end, text } of some.sort((a, b) => b.start - a.start)) {
      if (end > limit) continue;
      changed = changed.slice(0, start) + text + changed.slice(end);
      limit = start;
    }
    writeFileSync(file, changed);
  }
  try {
    return work();
  } finally {
    for (const file of byFile.keys()) writeFileSync(file, original(file));
  }
}

function report(verdict: string, { file, start, end, text }: Mistake, why = ""): void {
  const change = `${original(file).slice(start, end)} -> ${text || "nothing"}`.replaceAll(/\s+/g, " ").slice(0, 120);
  write(`${verdict} ${path.relative(folder, file)}:${lineOf(file, start)} ${change} ${why}`);
}

/** Returns one of the mistakes with which the tests fail together, if they also fail with it alone. */
function causeOf(tests: readonly ReachedLines[], mistakes: readonly Mistake[]): Mistake | undefined {
  let suspects = mistakes;
  while (suspects.length > 1) {
    const half = suspects.slice(0, suspects.length >> 1);
    suspects = withMistakes(half, () => failing(tests)) ? half : suspects.slice(half.length);
  }
  return withMistakes(suspects, () => failing(tests)) && !failing(tests) ? suspects[0] : undefined;
}

/** Returns the mistakes that no test notices. Runs the tests in small groups, the quickest first. */
function unnoticedByAll(tests: readonly ReachedLines[], mistakes: readonly Mistake[]): readonly Mistake[] {
  let left = mistakes;
  let sumMs = 0;
  const groups = Map.groupBy(
    tests.toSorted((a, b) => a.ms - b.ms),
    ({ ms }) => {
      sumMs += ms;
      return Math.floor(sumMs / TIMEOUT_MS);
    },
  );
  for (let group of groups.values()) {
    while (left.length > 0) {
      const failure = withMistakes(left, () => failing(group));
      if (!failure) break;
      const failed = group.filter(({ test }) => test === (failure.test ?? test));
      const cause = causeOf(failed, left);
      if (cause) {
        report("noticed", cause, failure.why);
        left = left.filter((each) => each !== cause);
      } else {
        write(`not counted, because no single mistake causes it: ${failure.why}`);
        group = group.filter((each) => !failed.includes(each));
      }
    }
  }
  return left;
}

/** Returns `--count` random mistakes that the type checker accepts. */
function drawMistakes(): Mistake[] {
  const config = path.join(folder, "tsconfig.build.json");
  const original = api.createSnapshot({ openProjects: [config] });
  const { program } = original.getConfiguredProject(config)!;
  const files = program.getSourceFileNames().filter((name) => name.startsWith(path.join(folder, values.folder)));
  for (const file of files) originals.set(file, readFileSync(file, "utf8"));
  const candidates = files.toSorted().flatMap((file) => mistakesIn(file, program.getSourceFile(file)!));
  const random = new SeededRandom(Number(values.seed));
  const drawn: Mistake[] = [];
  while (drawn.length < Number(values.count) && candidates.length > 0) {
    const [mistake] = candidates.splice(Math.floor(random.next() * candidates.length), 1) as [Mistake];
    const { file } = mistake;
    const errors = withMistakes([mistake], () => {
      const snapshot = original.update({ fileNotifications: { changed: [file] }, ensurePrograms: true });
      const changed = snapshot.getConfiguredProject(config)!.program;
      const count = changed.getSyntacticDiagnostics(file).length + changed.getSemanticDiagnostics(file).length;
      snapshot.dispose();
      return count;
    });
    if (errors === 0) drawn.push(mistake);
  }
  return drawn;
}

const folder = copyOfProject();
const originals = new Map<string, string>();
const api = new API({ cwd: folder });
try {
  build();
  const tests = allTests();
  const mistakes = drawMistakes();
  const remaining = mistakes.filter((mistake) => {
    const likely = likelyTests(tests, mistake);
    const failure = withMistakes([mistake], () => failing(likely.slice(0, 1)) ?? failing(likely.slice(1)));
    report(failure ? "noticed" : "remains", mistake, failure?.why);
    return !failure;
  });
  const unnoticed = values.quick ? remaining : unnoticedByAll(tests, remaining);
  for (const mistake of unnoticed) report("NOT NOTICED", mistake);
  const noticed = mistakes.length - unnoticed.length;
  write(`noticed ${noticed} of ${mistakes.length} (${Math.round((100 * noticed) / mistakes.length)} %)`);
} finally {
  api.close();
  rmSync(folder, { recursive: true, force: true });
}
