import { CaskError } from "../../../core/errors.ts";
import type { Variables } from "./variables.ts";

/** Tokens are code points, or negative numbers for the wildcards `*` and `?`. */
const ANY_TEXT = -1;
const ANY_CHAR = -2;

/** A code point has three digits of seven bits. */
const DIGIT_COUNT = 128;
const ROW_COUNT = 3 * DIGIT_COUNT;

/** A text with the wildcards `*` and `?`. A match never backtracks, so no pattern can stall a node. */
export class Pattern {
  /** The text before the first wildcard. */
  readonly head: string;
  /** The steps of a match for each character of a text. */
  readonly cost: number;
  private readonly rest: readonly number[];
  private automaton: Automaton | undefined;

  private constructor(head: string, rest: readonly number[]) {
    this.head = head;
    this.rest = rest;
    this.cost = this.isExact || this.isPrefix ? 0 : (rest.length >> 5) + 1;
  }

  static exact(text: string): Pattern {
    return new Pattern(text, []);
  }

  static prefix(text: string): Pattern {
    return new Pattern(text, [ANY_TEXT]);
  }

  /**
   * Parses a pattern with IAM's three escapes. Wildcards in a variable's value are literal. Throws BAD_REQUEST for an
   * unknown variable.
   */
  static read(text: string, hasWildcards = true, variables?: Variables): Pattern {
    let head = "";
    const rest: number[] = [];
    for (const [part, escaped, name] of text.matchAll(/\$\{([*?$])\}|\$\{([^}]{0,100})\}|\$\{|./gsu)) {
      const literal = escaped ?? (part.startsWith("${") ? variables?.(name ?? "") : part);
      if (literal === undefined) throw new CaskError("BAD_REQUEST", `the variable ${part} is not supported`);
      if (hasWildcards && part === "?") rest.push(ANY_CHAR);
      else if (hasWildcards && part === "*") rest.push(...(rest.at(-1) === ANY_TEXT ? [] : [ANY_TEXT]));
      else if (rest.length === 0) head += literal;
      else rest.push(...[...literal].map((char) => char.codePointAt(0) as number));
    }
    return new Pattern(head, rest);
  }

  get isExact(): boolean {
    return this.rest.length === 0;
  }

  get isPrefix(): boolean {
    return this.rest.length === 1 && this.rest[0] === ANY_TEXT;
  }

  /** Returns a text that matches, with this filling for each `*`. */
  example(filling: string): string {
    const textOf = (token: number) => {
      if (token === ANY_TEXT) return filling;
      return token === ANY_CHAR ? "x" : String.fromCodePoint(token);
    };
    return this.head + this.rest.map(textOf).join("");
  }

  matches(text: string): boolean {
    if (this.isExact) return text === this.head;
    return text.startsWith(this.head) && (this.isPrefix || this.run(text) === "match");
  }

  /** Whether all texts with this beginning match. */
  matchesAllAfter(beginning: string): boolean {
    return this.rest.at(-1) === ANY_TEXT && this.matches(beginning);
  }

  /** Whether a text with this beginning can match. */
  matchesSomeAfter(beginning: string): boolean {
    if (this.head.startsWith(beginning)) return true;
    return !this.isExact && beginning.startsWith(this.head) && (this.isPrefix || this.run(beginning) !== "never");
  }

  private run(text: string): Outcome {
    this.automaton ??= automatonOf(this.rest, this.cost);
    return run(this.automaton, text, [...this.head].length);
  }
}

type Outcome = "match" | "not yet" | "never";

/** For the algorithm Shift-And: bit N of the state is set if the first N characters of the pattern have matched. */
interface Automaton {
  /** For each word of the state and each digit of a code point, the bits that it can set. */
  readonly masks: Int32Array;
  /** The bits that stay set, because `*` follows. */
  readonly loops: Int32Array;
  readonly lastBit: number;
}

function automatonOf(tokens: readonly number[], wordCount: number): Automaton {
  const masks = new Int32Array(wordCount * ROW_COUNT);
  const loops = new Int32Array(wordCount);
  let bit = 0;
  const set = (words: Int32Array, at: number) => {
    words[at] = (words[at] as number) | (1 << bit);
  };
  for (const token of tokens) {
    if (token === ANY_TEXT) {
      set(loops, bit >> 5);
      continue;
    }
    bit++;
    const digits = [token & 127, DIGIT_COUNT + ((token >> 7) & 127), 2 * DIGIT_COUNT + (token >> 14)];
    for (const row of token === ANY_CHAR ? Array(ROW_COUNT).keys() : digits) set(masks, (bit >> 5) * ROW_COUNT + row);
  }
  return { masks, loops, lastBit: bit };
}

/** Caches the last decoded text, because all patterns of a policy are tried on the same one. */
let decoded = { text: "", codes: new Int32Array(), carries: new Uint8Array() };

/** Computes one word of the state at a time. `start` counts code points. */
function run({ masks, loops, lastBit }: Automaton, text: string, start: number): Outcome {
  if (decoded.text !== text) {
    const codes = new Int32Array([...text].map((char) => char.codePointAt(0) as number));
    decoded = { text, codes, carries: new Uint8Array(codes.length) };
  }
  const { codes, carries } = decoded;
  carries.fill(0);
  let bits = 0;
  let isAlive = false;
  for (let word = 0; word <= lastBit >> 5; word++) {
    const rows = word * ROW_COUNT;
    const loop = loops[word] as number;
    bits = word === 0 ? 1 : 0;
    for (let at = start; at < codes.length; at++) {
      const code = codes[at] as number;
      const mask =
        (masks[rows + (code & 127)] as number) &
        (masks[rows + DIGIT_COUNT + ((code >> 7) & 127)] as number) &
        (masks[rows + 2 * DIGIT_COUNT + (code >> 14)] as number);
      const moved = (bits << 1) | (carries[at] as number);
      carries[at] = bits >>> 31;
      bits = (moved & mask) | (bits & loop);
    }
    isAlive ||= bits !== 0;
  }
  if (bits & (1 << lastBit)) return "match";
  return isAlive ? "not yet" : "never";
}
