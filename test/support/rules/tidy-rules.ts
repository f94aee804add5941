import type { SourceFile } from "./source-files.ts";

interface Ban {
  readonly pattern: RegExp;
  readonly reason: string;
  /** Files to which the rule does not apply. */
  readonly allowed: readonly string[];
}

const BANS: readonly Ban[] = [
  {
    pattern: /\bprocess\.env\b/,
    reason: "settings are read in config.ts",
    allowed: ["src/config/process-variables.ts"],
  },
  {
    pattern: /\bDate\.now\(|\bnew Date\(\)|\bperformance\.now\(/,
    reason: "take a Clock",
    allowed: ["src/core/async/clock.ts"],
  },
  { pattern: /(?<!\.)\bset(Timeout|Interval)\(/, reason: "take a Clock", allowed: ["src/core/async/clock.ts"] },
  {
    pattern: /\bMath\.random\(|\brandomUUID\(|\brandomBytes\(/,
    reason: "take a Random",
    allowed: ["src/core/random.ts"],
  },
  {
    pattern: /\bconsole\./,
    reason: "take a Logger",
    allowed: ["src/core/runtime/check-node.ts", "src/server/node/run-node.ts"],
  },
  {
    pattern: /\bprocess\.exit\(/,
    reason: "return, or throw",
    allowed: ["src/core/runtime/check-node.ts", "src/server/node/run-node.ts", "src/cli/commands/output.ts"],
  },
  {
    pattern: /(?<!createRequire\()\bimport\.meta\b/,
    reason: "in a bundle, only programFile finds a file",
    allowed: ["src/core/runtime/program-files.ts"],
  },
  {
    pattern: /^ {2}\w+(\?: \(.*=>.*|: \(.*=>.* = .*);$/,
    reason: "require the callback in the constructor, and see src/server/node/wiring.ts",
    allowed: ["src/model/metadata/store/sqlite-file.ts"],
  },
  {
    pattern: /\bnew RateLimit\(.*\bCASK_/,
    reason: "take the limiter from BackgroundRates, so that it follows a reload",
    allowed: [],
  },
  { pattern: /\bexport default\b/, reason: "use named exports", allowed: [] },
  { pattern: /\bexport \* from\b/, reason: "barrel files are not allowed", allowed: [] },
  { pattern: /:\s*any\b|\bas any\b|<any>/, reason: "use a precise type", allowed: [] },
  { pattern: /@ts-(ignore|nocheck|expect-error)/, reason: "correct the types instead", allowed: [] },
  { pattern: /\bcatch\s*\{/, reason: "name the caught error and handle it", allowed: [] },
  { pattern: /\b(TODO|FIXME|XXX)\b/, reason: "do it now, or open an issue", allowed: [] },
];

const FORBIDDEN_NAMES = /(^|\/)((utils?|helpers?|common|misc|[a-z-]*manager)(\.ts|\/)|index\.ts)/;
const RUN_SWITCH = /LONG_RUN|NIGHTLY|\b(nightly|firstOrAll)[(<]|\bprocess\.env(\.|\[")(CI|GITHUB_\w+|ALLOWED_SKIPS)\b/;
const DESCRIBING_SWITCHES = ["test/support/rules/tidy-rules.ts", "test/tidy.test.ts"];
const MAX_FUNCTION_LINES = 70;
/** The formatter's width. It does not wrap comments. */
const MAX_LINE_CHARS = 120;

/** Checks what the linter cannot: forbidden calls, names, long functions and comment lines, and switches in tests. */
export function tidyViolations(files: readonly SourceFile[]): string[] {
  return files.flatMap((file) =>
    [banned, badNames, longFunctions, longComments, unawaitedProperties, runSwitches].flatMap((rule) => rule(file)),
  );
}

function banned({ path, text }: SourceFile): string[] {
  if (!path.startsWith("src/")) return [];
  const code = withoutComments(text).split("\n");
  return BANS.filter(({ allowed }) => !allowed.includes(path)).flatMap(({ pattern, reason }) =>
    code.flatMap((line, i) => (pattern.test(line) ? [`${path}:${i + 1}: ${line.trim()} — ${reason}`] : [])),
  );
}

function badNames({ path }: SourceFile): string[] {
  const problems: string[] = [];
  if (FORBIDDEN_NAMES.test(path)) problems.push(`${path}: choose a name that says what the file does`);
  if (!/^[a-z0-9./-]+$/.test(path)) problems.push(`${path}: file names must be kebab-case`);
  return problems;
}

/** Detects functions by indentation, which the formatter guarantees. */
function longFunctions({ path, text }: SourceFile): string[] {
  if (path.startsWith("test/")) return [];
  const lines = text.split("\n");
  const problems: string[] = [];
  const begins =
    /^(\s*)(export )?(default )?(async )?(function\b|(private |protected |static |readonly |override |get |set )*(async )?\*?[\w#]+\s*(<[^>]*>)?\()/;
  for (let i = 0; i < lines.length; i++) {
    const match = begins.exec(lines[i] as string);
    if (
      !match ||
      !/\{$/.test(lines[i] as string) ||
      /^\s*(if|for|while|switch|catch|return|await)\b/.test(lines[i] as string)
    )
      continue;
    const end = lines.findIndex((line, j) => j > i && line.startsWith(`${match[1]}}`));
    if (end - i + 1 > MAX_FUNCTION_LINES)
      problems.push(`${path}:${i + 1}: a function of ${end - i + 1} lines, at most ${MAX_FUNCTION_LINES}`);
  }
  return problems;
}

function longComments({ path, text }: SourceFile): string[] {
  if (!path.startsWith("src/")) return [];
  const isTooLong = (line: string) => line.length > MAX_LINE_CHARS && /^\s*(\/\/|\/?\*)(?!.*biome-ignore)/.test(line);
  return text
    .split("\n")
    .flatMap((line, i) => (isTooLong(line) ? `${path}:${i + 1}: wrap the comment at column ${MAX_LINE_CHARS}` : []));
}

/** fast-check is asynchronous, so a test that does not wait for it passes whatever the property finds. */
function unawaitedProperties({ path, text }: SourceFile): string[] {
  return text.split("\n").flatMap((line, i) => (/^\s*fc\.assert\(/.test(line) ? `${path}:${i + 1}: await it` : []));
}

/** A test that asks which run it is in can pass in CI without its hard cases. */
function runSwitches({ path, text }: SourceFile): string[] {
  if (!path.startsWith("test/") || DESCRIBING_SWITCHES.includes(path)) return [];
  const advice = "only the file name decides when a test runs, so move the case to a *.nightly.slow.test.ts file";
  return withoutComments(text)
    .split("\n")
    .flatMap((line, i) => (RUN_SWITCH.test(line) ? `${path}:${i + 1}: ${advice}` : []));
}

/** Keeps the line numbers. */
function withoutComments(text: string): string {
  return text
    .replace(/\/\*[\s\S]*?\*\//g, (comment) => comment.replace(/[^\n]/g, " "))
    .replace(/(^|\s)\/\/.*$/gm, "$1");
}
