const BATCH_CHARS = 65_536;

/** Returns many lines at once, because zlib hands each write to another thread. */
export async function* jsonLines(values: AsyncIterable<object>): AsyncGenerator<string> {
  let text = "";
  for await (const value of values) {
    text += `${JSON.stringify(value)}\n`;
    if (text.length < BATCH_CHARS) continue;
    yield text;
    text = "";
  }
  yield text;
}
