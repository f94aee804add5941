import { CaskError } from "../../core/errors.ts";

const NEWLINE = 0x0a;

/** Splits a stream into lines. Rejects with PEER_FAILED if one is too long, or not ended. */
export async function* linesOf(chunks: AsyncIterable<Uint8Array>, maxBytes: number): AsyncGenerator<string> {
  let parts: Uint8Array[] = [];
  let size = 0;
  for await (const chunk of chunks) {
    let begin = 0;
    for (let end = chunk.indexOf(NEWLINE); end >= 0; end = chunk.indexOf(NEWLINE, begin)) {
      yield Buffer.concat([...parts, chunk.subarray(begin, end)]).toString("utf8");
      parts = [];
      size = 0;
      begin = end + 1;
    }
    parts.push(chunk.subarray(begin));
    size += chunk.length - begin;
    if (size > maxBytes) throw new CaskError("PEER_FAILED", `a line has more than ${maxBytes} bytes`);
  }
  if (size > 0) throw new CaskError("PEER_FAILED", "the response ended within a line");
}
