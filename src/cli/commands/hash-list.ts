import { TextDecoder } from "node:util";
import { getBOMEncoding } from "@exodus/bytes/encoding-lite.js";
import { exportedKeyIn } from "../../core/key.ts";
import { KeyTable } from "../../dht/storage/key-table.ts";

/** A file without line ends is refused before it fills the memory. */
const LINE_MAX_CHARS = 1_000;
const SHOWN_CHARS = 60;

/** An input with so many more bad lines than hashes is no list, and is not read to its end. */
const BAD_LINES_MAX_EXCESS = 1_000;

/** What exports print in place of a hash, and what to do about it. The first match counts. */
const CAUSES: readonly { readonly pattern: RegExp; readonly advice: string }[] = [
  {
    pattern: /^["']?(\(?null\)?|<null>|none|nil|\\+N)["']?$|^(""|'')$/i,
    advice: "That is a row without a hash: leave such rows out, as with WHERE column IS NOT NULL",
  },
  {
    pattern: /^["']?(\\+x|0x|x')[0-9a-f]{40}["']?$/i,
    advice:
      "That is a binary column: export its hexadecimal digits alone, as with encode(column, 'hex') in PostgreSQL, " +
      "or HEX(column) in MySQL and SQLite",
  },
  {
    pattern: /^["'](sha1:)?[0-9a-f]{40}["']$/i,
    advice: "The hash is in quotes: export plain text instead of CSV or JSON, or remove the quotes",
  },
  {
    pattern: /^(\w+: )*(error|fatal|panic|warning|notice)\b/i,
    advice: "That is a message of the export, so the list may be incomplete: correct its cause, and export again",
  },
  {
    pattern: /(?<![0-9a-f])[0-9a-f]{40}(?![0-9a-f])/i,
    advice: "The line has more than the hash: export only that column, with one hash on each line",
  },
  {
    pattern: /^(\w+:)?[0-9a-f]{16,}$/i,
    advice:
      "A SHA-1 has 40 hexadecimal digits: check that this is the right column, and that the export was not cut off",
  },
  {
    pattern: /^\(?\d+ rows?\b|^[-+=| ]+$/,
    advice: "That belongs to a formatted table: export the rows alone, as with psql -At or mysql -BN",
  },
];

const USUAL_ADVICE = "Export one SHA-1 on each line";

export interface HashList {
  readonly hashes: KeyTable;
  /** Names the first line that is neither a hash nor empty. A failed query often leaves its message in the list. */
  readonly problem: string | undefined;
}

/** Reads one hash from each line, as databases export them. It needs about 30 bytes for each. */
export async function readHashList(chunks: AsyncIterable<Uint8Array>, name: string): Promise<HashList> {
  const hashes = new KeyTable();
  let problem: string | undefined;
  let lineNumber = 0;
  let badCount = 0;
  for await (const lines of linesIn(chunks)) {
    for (const line of lines) {
      lineNumber++;
      const text = line.trim();
      if (text === "") continue;
      const hash = exportedKeyIn(text);
      if (hash) hashes.insert(hash);
      else {
        problem ??= noHash(`line ${lineNumber} of ${name}`, text, adviceFor(text, hashes.count === 0));
        if (++badCount > hashes.count + BAD_LINES_MAX_EXCESS) return { hashes, problem };
      }
    }
  }
  return { hashes, problem };
}

/** Yields the complete lines of each chunk. */
async function* linesIn(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<string[]> {
  let decoder: TextDecoder | undefined;
  let rest = "";
  for await (const chunk of chunks) {
    decoder ??= new TextDecoder(getBOMEncoding(chunk) ?? "utf-8");
    // A carriage return at the end of a chunk stays in `rest`, because a line feed may follow it.
    const lines = (rest + decoder.decode(chunk, { stream: true })).split(/\r*\n|\r(?!\r*$)/);
    rest = (lines.at(-1) as string).length > LINE_MAX_CHARS ? "" : (lines.pop() as string);
    yield lines;
  }
  yield [rest + (decoder?.decode() ?? "")];
}

function adviceFor(text: string, isFirst: boolean): string {
  const cause = CAUSES.find(({ pattern }) => pattern.test(text.slice(0, LINE_MAX_CHARS)));
  if (cause) return cause.advice;
  return isFirst ? `${USUAL_ADVICE}, without a heading` : USUAL_ADVICE;
}

function noHash(place: string, text: string, advice: string): string {
  const shown = JSON.stringify(text.length > SHOWN_CHARS ? `${text.slice(0, SHOWN_CHARS)}…` : text);
  return `${place} is not a hash: ${shown}. ${advice}`;
}
