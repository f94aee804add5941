const BASE64 = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

/** Each digit has five bits of a number, and one that says whether more digits follow. */
const DIGIT_BITS = 5;
const HAS_MORE = 1 << DIGIT_BITS;

/** Counts from 0, as the format does. */
interface Position {
  readonly sourceIndex: number;
  readonly line: number;
  readonly column: number;
}

/** Counts from 1, as stack traces do. */
export interface Origin {
  readonly file: string;
  readonly line: number;
  readonly column: number;
}

/**
 * Looks up positions in a source map (ECMA-426), and keeps its lines encoded. The `SourceMap` of Node.js keeps an array
 * for each segment, which for a bundle takes more memory than a small container has to spare.
 */
export class CompactSourceMap {
  private readonly sources: readonly string[];
  /** Segments are relative to the one before, so each line needs the position at which the former one ended. */
  private readonly lines: Array<{ readonly segments: string; readonly start: Position }> = [];

  constructor({ sources, mappings }: { readonly sources: readonly string[]; readonly mappings: string }) {
    this.sources = sources;
    let start: Position = { sourceIndex: 0, line: 0, column: 0 };
    for (const segments of mappings.split(";")) {
      this.lines.push({ segments, start });
      start = advance(start, segments, Number.POSITIVE_INFINITY);
    }
  }

  /** Returns null for a generated line that has no source. */
  originOf(line: number, column: number): Origin | null {
    const generated = this.lines[line - 1];
    if (!generated?.segments) return null;
    const position = advance(generated.start, generated.segments, column - 1);
    const file = this.sources[position.sourceIndex];
    return file === undefined ? null : { file, line: position.line + 1, column: position.column + 1 };
  }
}

/** Applies the segments of one generated line, up to `lastColumn`. */
function advance(start: Position, segments: string, lastColumn: number): Position {
  const position = { ...start };
  let generatedColumn = 0;
  for (const segment of segments.split(",")) {
    const [generatedStep = 0, sourceStep = 0, lineStep = 0, columnStep = 0] = decodeNumbers(segment);
    generatedColumn += generatedStep;
    if (generatedColumn > lastColumn) break;
    position.sourceIndex += sourceStep;
    position.line += lineStep;
    position.column += columnStep;
  }
  return position;
}

/** Decodes Base64 VLQ, in which the lowest bit of a number is its sign. */
function decodeNumbers(segment: string): number[] {
  const numbers: number[] = [];
  let value = 0;
  let shift = 0;
  for (const character of segment) {
    const digit = BASE64.indexOf(character);
    value |= (digit & ~HAS_MORE) << shift;
    shift += DIGIT_BITS;
    if (digit & HAS_MORE) continue;
    numbers.push(value & 1 ? -(value >>> 1) : value >>> 1);
    value = 0;
    shift = 0;
  }
  return numbers;
}
