import { TextDecoder } from "node:util";
import { getBOMEncoding } from "@exodus/bytes/encoding-lite.js";
import { CaskError } from "../../core/errors.ts";
import { exportedKeyIn } from "../../core/key.ts";
import { KeyTable } from "../../dht/storage/key-table.ts";

/** A file without line ends is refused before it fills the memory. */
const LINE_MAX_CHARS = 1_000;
const SHOWN_CHARS = 60;

/**
 * Reads one hash from each line, as databases export them. It needs about 30 bytes for each. Rejects with BAD_REQUEST
 * at the first line that is neither a hash nor empty, because a failed query often leaves its error message in the
 * list.
 */
export async function readHashList(chunks: AsyncIterable<Uint8Array>, name: string): Promise<KeyTable> {
  const hashes = new KeyTable();
  let lineNumber = 0;
  for await (const lines of linesIn(chunks)) {
    for (const line of lines) {
      lineNumber++;
      const text = line.trim();
      if (text === "") continue;
      const hash = exportedKeyIn(text);
      if (!hash) throw noHash(`line ${lineNumber} of ${name}`, text);
      hashes.insert(hash);
    }
  }
  return hashes;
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

function noHash(place: string, text: string): CaskError {
  const shown = JSON.stringify(text.length > SHOWN_CHARS ? `${text.slice(0, SHOWN_CHARS)}…` : text);
  return new CaskError(
    "BAD_REQUEST",
    `nothing was deleted, because ${place} is not a hash: ${shown}. Export one SHA-1 on each line, without a heading`,
  );
}
