/**
 * Reads a file of settings with dotenv. Like all such parsers, that skips a line which it does not understand, and ends
 * a value at `#`. A node would then start without its access keys, or with the beginning of a password. So this checks
 * that each line has been read, and each secret in full.
 */
import { readFileSync } from "node:fs";
import { parse } from "dotenv";
import { CaskError, messageOf } from "../core/errors.ts";
import { decodeText, notUtf8 } from "../core/text.ts";

/** The settings of a node or a server, and the credentials of its backup. */
export const SETTING = /^(CASK|MINIO|AWS)_/;
export const SECRET = /^(CASK|MINIO|AWS)_(\w*(PASSWORD|SECRET|KEY|TOKEN)\w*|INDEX|WEBHOOKS)$/;
const WHOLE_IN_QUOTES = /^('[^']*'|"[^"]*"|`[^`]*`)\s*(#.*)?$/;
const COMMENT = /^\s*([#;]|$)/;

export interface Assignment {
  /** Counts from 1. */
  readonly lineNumber: number;
  /** As it was typed. A value in quotes may have several lines. */
  readonly text: string;
  /** Empty if dotenv skips the text. */
  readonly name: string;
  readonly value: string;
}

export interface EnvFile {
  readonly env: Readonly<Record<string, string>>;
  readonly assignments: readonly Assignment[];
}

/** Throws BAD_CONFIG with the numbers of all lines that are unclear. */
export function loadEnvFile(path: string): EnvFile & { readonly bytes: Buffer } {
  let bytes: Buffer;
  try {
    bytes = readFileSync(path);
  } catch (error) {
    throw new CaskError("BAD_CONFIG", `cannot read ${path}: ${messageOf(error)}`, error);
  }
  return { ...readEnvFile(bytes, path), bytes };
}

/** Like `loadEnvFile`. No message quotes a line, because it may have a secret. */
export function readEnvFile(bytes: Buffer, path = "the file"): EnvFile {
  const text = decodeText(bytes);
  if (text.includes("\0")) throw new CaskError("BAD_CONFIG", notUtf8(path).message);
  const assignments = [...assignmentsIn(text.split("\n"))];
  const problems = assignments.flatMap((assignment, i) => {
    const problem = problemOf(assignment) ?? conflictOf(assignment, assignments.slice(0, i));
    return problem ? `  line ${assignment.lineNumber}: ${problem}` : [];
  });
  if (problems.length > 0) {
    throw new CaskError(
      "BAD_CONFIG",
      `cask cannot start, because ${path} has ambiguous lines:\n${problems.join("\n")}`,
    );
  }
  return { env: Object.fromEntries(assignments.map(({ name, value }) => [name, value])), assignments };
}

function* assignmentsIn(lines: readonly string[]): Iterable<Assignment> {
  for (let first = 0; first < lines.length; first++) {
    const line = lines[first] as string;
    if (COMMENT.test(line)) continue;
    const openQuote = /^[^=]*=\s*(['"`])(?!.*\1)/.exec(line)?.[1];
    const closing = openQuote ? lines.findIndex((each, i) => i > first && each.includes(openQuote)) : -1;
    const last = Math.max(first, closing);
    const text = lines.slice(first, last + 1).join("\n");
    const [name = "", value = ""] = Object.entries(parse(text))[0] ?? [];
    yield { lineNumber: first + 1, text, name, value };
    first = last;
  }
}

/** Returns the value with its quotes and its comment. */
export function typedValueOf({ text }: Assignment): string {
  return text.replace(/^[^=:]*[=:]/, "").trim();
}

function problemOf(assignment: Assignment): string | undefined {
  const { text, name, value } = assignment;
  if (name === "") {
    const meant = /(CASK|MINIO)_\w+/.exec(text)?.[0];
    if (meant) return `write ${meant}=VALUE, with nothing before it, not even an invisible character`;
    return "is neither NAME=VALUE nor a comment. Write each value on one line, and begin comments with #";
  }
  const typed = typedValueOf(assignment);
  const isWhole = WHOLE_IN_QUOTES.test(typed) && !value.includes(typed.charAt(0));
  const swallowed = swallowedIn(assignment, isWhole);
  if (swallowed) return `write ${swallowed}=VALUE on a line of its own, and close any quote before it`;
  if (!SETTING.test(name)) return undefined;
  if (/^\p{Cf}|\p{Cf}$/u.test(typed))
    return `${name} begins or ends with an invisible character. Delete it, or put 'single quotes' around a value that needs it`;
  if (/^[“”„‘’]/.test(typed)) return `${name} has typographic quotes; use 'straight ones', or none`;
  if (/^"[^"]*\\[nr]/.test(typed)) {
    return `${name} has \\n or \\r in double quotes. Use 'single quotes', and a real line break where one is meant`;
  }
  if (/^['"`]/.test(typed)) {
    return isWhole ? undefined : `put 'single quotes' around the whole value of ${name}, and none inside it`;
  }
  const isCut = SECRET.test(name) ? typed !== value : typed[value.length] === "#" && value !== "";
  if (!isCut) return undefined;
  return (
    `${name} would end at #. Put 'single quotes' around the value, and a comment on a line of its own. ` +
    "If the setting is already in use, its value is only the part before #"
  );
}

/**
 * Returns a setting that has become a part of another value. An unclosed quote takes the lines up to the next one, and
 * `echo >>` appends to a last line without a line end.
 */
function swallowedIn(assignment: Assignment, isWholeInQuotes: boolean): string | undefined {
  const [, ...furtherLines] = assignment.text.split("\n");
  const further = furtherLines.join("\n");
  // A list in quotes may have a line such as `cask_backup:SECRET:read`.
  if (isWholeInQuotes) return /((CASK|MINIO|AWS)_\w+)\s*[=:]/.exec(further)?.[1];
  return (/((CASK|MINIO|AWS)_\w+)\s*[=:]/i.exec(further) ?? /((CASK|MINIO)_\w+)\s*=/.exec(assignment.value))?.[1];
}

function conflictOf({ name, value }: Assignment, earlier: readonly Assignment[]): string | undefined {
  const previous = earlier.at(-1);
  // Tools wrap base64, whose last line then looks like an assignment.
  if (previous && SECRET.test(previous.name) && !SETTING.test(name) && /^=?$/.test(value) && /[a-z]/.test(name)) {
    return `seems to continue ${previous.name}. Write each value on one line`;
  }
  const replaced = earlier.findLast((each) => each.name === name && each.value !== "");
  if (!replaced || replaced.value === value || !SETTING.test(name)) return undefined;
  if (!SECRET.test(name) && value !== "") return undefined;
  const advice = name.endsWith("_KEYS") ? "write all keys on one line, separated by commas" : "remove one of them";
  return `${name} is already set in line ${replaced.lineNumber}; ${advice}`;
}
