/** Finds the SQL statements in source files, so that a test can cover all of them. */
import { globSync, readFileSync } from "node:fs";
import { basename } from "node:path";

const COMMENT = /^\s*(\/\/|\/?\*).*$/gm;

/** A string, or a template whose placeholders may contain further templates. */
const STRING = /"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'|`(?:\$\{(?:`[^`]*`|[^}`])*\}|[^`])*`/g;
const PLACEHOLDER = /\$\{((?:`[^`]*`|[^}`])*)\}/g;
const DECLARATION = /const (\w+) =\s*$/;
const BEGINS_STATEMENT = /^(SELECT|UPDATE(?! OF)|DELETE|INSERT|REPLACE|WITH) /;

export interface SourceStatement {
  /** The file and the top-level declaration that contain it, such as `lists.ts totals`. */
  readonly place: string;
  /** It keeps the placeholders whose values are not constant. */
  readonly sql: string;
  /** Matches any statement that is or contains this one. */
  readonly pattern: RegExp;
}

export function inOneLine(sql: string): string {
  return sql.replace(/\s+/g, " ").trim();
}

/** `imported` has the constants that the files import. */
export function statementsIn(glob: string, imported: object): SourceStatement[] {
  return globSync(glob)
    .sort()
    .flatMap((path) => statementsInFile(basename(path), readFileSync(path, "utf8"), imported));
}

function statementsInFile(file: string, text: string, imported: object): SourceStatement[] {
  const source = text.replace(COMMENT, "");
  const constants = new Map<string, unknown>(Object.entries(imported));
  for (const [, name = "", digits = ""] of source.matchAll(/const (\w+) = ([\d_]+);/g)) {
    constants.set(name, digits.replaceAll("_", ""));
  }
  const statements: SourceStatement[] = [];
  for (const { literal, index, isInner } of stringsIn(source)) {
    const before = source.slice(0, index);
    const owner = [...before.matchAll(/^(?:export )?(?:async )?(?:function\*?|const|class) (\w+)/gm)].at(-1)?.[1];
    const fill = (placeholder: string, name: string) =>
      String(constants.get(`${owner} ${name}`) ?? constants.get(name) ?? placeholder);
    const sql = inOneLine(literal.slice(1, -1).replace(PLACEHOLDER, fill));
    const endsDeclaration = source[index + literal.length] === ";";
    const name = DECLARATION.exec(before)?.[1];
    if (name && endsDeclaration && !isInner) constants.set(name === owner ? name : `${owner} ${name}`, sql);
    if (!BEGINS_STATEMENT.test(sql)) continue;
    for (const one of sql.split(/; ?/).filter(Boolean)) {
      statements.push({ place: `${file} ${owner}`, sql: one, pattern: patternOf(one) });
    }
  }
  return statements;
}

/** Includes the strings within placeholders, at the index of the outer one. */
function* stringsIn(source: string): Generator<{ literal: string; index: number; isInner?: true }> {
  for (const { 0: literal, index } of source.matchAll(STRING)) {
    for (const [, code = ""] of literal.matchAll(PLACEHOLDER)) {
      for (const inner of stringsIn(code)) yield { literal: inner.literal, index, isInner: true };
    }
    yield { literal, index };
  }
}

function patternOf(sql: string): RegExp {
  const fixedParts = sql.replace(PLACEHOLDER, "\0").split("\0");
  return new RegExp(fixedParts.map((part) => part.trim().replace(/[^\w ]/g, "\\$&")).join(".*"));
}
