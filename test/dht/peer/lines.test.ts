import { linesOf } from "../../../src/dht/peer/lines.ts";

async function split(chunks: readonly string[], maxBytes = 5): Promise<string[]> {
  async function* bytes() {
    for (const chunk of chunks) yield Buffer.from(chunk);
  }
  const lines: string[] = [];
  for await (const line of linesOf(bytes(), maxBytes)) lines.push(line);
  return lines;
}

test("returns the same lines however they arrive", async () => {
  const text = "one\ntwo\n\nthree\n";
  for (let size = 1; size <= text.length; size++) {
    const chunks = Array.from({ length: Math.ceil(text.length / size) }, (_, i) =>
      text.slice(i * size, (i + 1) * size),
    );
    expect(await split(chunks)).toEqual(["one", "two", "", "three"]);
  }
  expect(await split([])).toEqual([]);
});

test("rejects a line that is too long, and one without an end", async () => {
  await expect(split(["one\nsi", "xsix", "\n"])).rejects.toThrow("a line has more than 5 bytes");
  await expect(split(["one\ntw"])).rejects.toThrow("ended within a line");
});

test("the limit applies to each line, whose last byte needs an end too", async () => {
  expect(await split(["a\nthree", "\nseven", "\n"])).toEqual(["a", "three", "seven"]);
  await expect(split(["a"])).rejects.toThrow("ended within a line");
});
