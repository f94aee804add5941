import { readFileSync } from "node:fs";
import { parseEnv } from "node:util";
import { CaskError, messageOf } from "../core/errors.ts";
import { decodeLeniently } from "../core/text.ts";

type Variables = Record<string, string>;

/** Spaces of all kinds, and the characters without width that pasted text may have. */
const BLANK = String.raw`[\s\u200B\u2060]*`;
const BLANKS_AROUND = new RegExp(`^${BLANK}|${BLANK}$`, "g");
const ASSIGNMENT = new RegExp(String.raw`^(?:export\s+)?([A-Za-z_][\w.-]*)${BLANK}=${BLANK}(.*)$`, "s");
/** The settings of a node or a server, and the credentials of its backup. */
const SETTING = /^(CASK|MINIO|AWS)_/;
/** Node.js and the libraries of a node read these. */
const RUNTIME_VARIABLES = /^(NODE_|UV_|PG|TZ$)/;
const COMMENT = /^([#;]|$)/;

/** What `node --env-file`, Docker Compose and systemd read as the same value. */
const PORTABLE = /^[ \t]*(?:'[^'\\\n]*'|"[^"\\$`\n]*"|[^'"\\$`#]*)\s*$/;

const SECRET = /PASSWORD|SECRET/;
/** A value without quotes, of which a shell reads only the beginning. */
const ENDS_IN_SHELL = /^(?!['"]).*[\s;&|<>()]/;

export interface EnvFile {
  /** The variables, as a node with `--env-file` and `cask start` read them. */
  readonly env: Variables;
  /** As systemd reads it: a comment after a value is a part of it. */
  readonly verbatim: Variables;
  /** Lines in which they differ, and settings that are given twice. */
  readonly warnings: readonly string[];
  /** The numbers of the lines with variables that a node does not read. */
  readonly foreignLines: readonly number[];
  /** The numbers of the lines whose quotes `docker run --env-file` could make part of the value unnoticed. */
  readonly quotedLines: readonly number[];
}

/** Throws BAD_CONFIG with the numbers of all lines that are unclear. */
export function loadEnvFile(path: string): EnvFile {
  let bytes: Buffer;
  try {
    bytes = readFileSync(path);
  } catch (error) {
    throw new CaskError("BAD_CONFIG", `cannot read ${path}: ${messageOf(error)}`, error);
  }
  return readEnvFile(bytes, path);
}

/** Like `loadEnvFile`. No message quotes a line, because it may have a secret. */
export function readEnvFile(content: string | Buffer, path = "the file"): EnvFile {
  const bytes = Buffer.from(content);
  const env: Variables = {};
  const verbatim: Variables = {};
  const warnings: string[] = [];
  const problems: string[] = [];
  const foreignLines: number[] = [];
  const quotedLines: number[] = [];
  const numbers = new Map<string, number>();
  const seen = namesForSystemd(bytes);
  for (const { number, name, value, problem } of entriesIn(decodeLeniently(bytes).split("\n"))) {
    if (problem !== undefined) {
      problems.push(`  line ${number}: ${problem}`);
      continue;
    }
    const read = parseEnv(`NAME=${value}`)["NAME"] ?? "";
    if (numbers.has(name)) {
      const twice = `line ${number}: ${name} is already set in line ${numbers.get(name)}`;
      if (name === "CASK_ACCESS_KEYS" && read !== env[name]) {
        problems.push(`  ${twice}; write all keys on one line, separated by commas`);
      } else if (SETTING.test(name)) warnings.push(`${twice}; the later line counts`);
    }
    numbers.set(name, number);
    env[name] = read;
    if (!SETTING.test(name)) {
      if (!RUNTIME_VARIABLES.test(name)) foreignLines.push(number);
      continue;
    }
    // The options of CASK_BACKUP need quotes for a shell, and a node refuses to start if Docker has kept them.
    const needsQuotes = name === "CASK_BACKUP" && /\s/.test(read);
    if (/^['"]/.test(value) && !needsQuotes) quotedLines.push(number);
    const how = seen.get(name.toUpperCase());
    if (how !== undefined) verbatim[name] = PORTABLE.test(value) ? read : (value.split("\n")[0] as string);
    if (how === undefined) warnings.push(`line ${number}: ${ignored(name)}`);
    else if (how === "exported" || !PORTABLE.test(value)) warnings.push(`line ${number}: ${different(name)}`);
    else if (name === "CASK_BACKUP" && /^[^'"]\S*\s/.test(value)) warnings.push(`line ${number}: ${UNQUOTED_OPTIONS}`);
    else if (SECRET.test(name) && ENDS_IN_SHELL.test(value)) warnings.push(`line ${number}: ${unquotedSecret(name)}`);
  }
  if (problems.length === 0) return { env, verbatim, warnings, foreignLines, quotedLines };
  throw new CaskError("BAD_CONFIG", `cask cannot start, because ${path} has ambiguous lines:\n${problems.join("\n")}`);
}

const UNQUOTED_OPTIONS =
  "a shell that reads this file would drop the options of CASK_BACKUP. Put quotes around the whole value";

const unquotedSecret = (name: string) =>
  `a shell that reads this file would get another ${name} than systemd. Put 'single quotes' around the value`;

const ignored = (name: string) =>
  `systemd would ignore ${name}. Save the file as UTF-8 without a byte order mark, and type the line again. ` +
  "No line before it may end with a backslash or lack its closing quote";

const different = (name: string) =>
  `Node.js, Docker and systemd read ${name} differently. ` +
  "Put comments on lines of their own, and special characters in 'single quotes'";

/**
 * systemd knows only UTF-8, and only ASCII spaces around a name. It reads on after a backslash at the end of
 * a line, and after a quote that is never closed. A line with `export` is meant for a shell.
 */
function namesForSystemd(bytes: Buffer): Map<string, "plain" | "exported"> {
  const joined = bytes.toString("latin1").replaceAll("\\\n", "");
  const text = joined.replace(/^([ \t]*\w+[ \t]*=)[ \t]*(['"])(?!.*\2).*/ms, "$1");
  const lines = text.matchAll(/^[ \t]*(export[ \t]+)?([\w.-]+)[ \t]*=/gm);
  return new Map([...lines].map(([, word, name]) => [(name as string).toUpperCase(), word ? "exported" : "plain"]));
}

interface Entry {
  readonly number: number;
  readonly name: string;
  /** The text after the equals sign, with its quotes and its comment. */
  readonly value: string;
  readonly problem: string | undefined;
}

function* entriesIn(given: readonly string[]): Iterable<Entry> {
  const lines = given.map((line) => line.replace(BLANKS_AROUND, ""));
  for (let i = 0; i < lines.length; i++) {
    const line = lines[i] as string;
    const number = i + 1;
    if (COMMENT.test(line)) continue;
    const [, typed, first = ""] = ASSIGNMENT.exec(line) ?? [];
    if (typed === undefined) {
      yield { number, name: "", value: "", problem: adviceOn(line) };
      continue;
    }
    const name = /^cask_/i.test(typed) ? typed.toUpperCase() : typed;
    const rest = given.slice(number, endOfQuote(first, lines, i) + 1);
    i += rest.length;
    yield { number, name, value: [first, ...rest].join("\n"), problem: problemOf(name, first, rest) };
  }
}

/** Returns the index of the line in which a value ends: one in quotes may have several lines. */
function endOfQuote(value: string, lines: readonly string[], start: number): number {
  const quote = /^['"`]/.exec(value)?.[0];
  if (quote === undefined || value.includes(quote, 1)) return start;
  return Math.max(
    start,
    lines.findIndex((line, i) => i > start && line.includes(quote)),
  );
}

function problemOf(name: string, first: string, rest: readonly string[]): string | undefined {
  if (rest.some((line) => /^\W*(export\s+)?CASK_\w+\s*=/i.test(line))) return "the closing quote is missing";
  const quoted = /^(['"`]).*?\1/.exec(first)?.[0] ?? "";
  const unquoted = first.slice(quoted.length).replace(/#.*/s, "");
  const inner = /(CASK_\w+)=/.exec(unquoted)?.[1]; // `echo >>` appends to a last line without a line end
  if (inner !== undefined) return adviceOn(inner);
  if (!/^cask[_.-]/i.test(name)) return undefined;
  if (/[.-]/.test(name)) return `write ${name.toUpperCase().replace(/[.-]/g, "_")}, with underscores`;
  if (quoted !== "" && unquoted.trim() !== "")
    return `${name} continues after its closing quote; quote the whole value`;
  return /^[“”„‘’]/.test(first) ? `${name} has typographic quotes; use 'straight ones', or none` : undefined;
}

function adviceOn(line: string): string {
  const name = /^\W*(?:\w+\s+)?(CASK_\w+)/i.exec(line)?.[1]?.toUpperCase();
  if (name !== undefined) return `write ${name}=VALUE, with nothing before it`;
  return "is neither NAME=VALUE nor a comment. Write each value on one line, and begin comments with #";
}
