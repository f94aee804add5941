import { readHashList } from "../../../src/cli/commands/hash-list.ts";
import { hexOf, keyOfBytes } from "../../../src/core/key.ts";

const KEYS = ["a", "b", "c"].map((text) => keyOfBytes(Buffer.from(text))).sort();

async function* inChunks(bytes: Buffer, chunkBytes: number) {
  for (let at = 0; at < bytes.length; at += chunkBytes) yield bytes.subarray(at, at + chunkBytes);
}

async function read(bytes: Buffer | string, chunkBytes = 65_536) {
  const { hashes, problem } = await readHashList(inChunks(Buffer.from(bytes), chunkBytes), "used.txt");
  if (problem) throw new Error(problem);
  return [...hashes.keys()];
}

test.each([
  ["line feeds", `${KEYS.join("\n")}\n`],
  ["Windows line ends and a byte order mark", `\ufeff${KEYS.join("\r\n")}\r\n`],
  ["carriage returns", `${KEYS.join("\r")}\r`],
  ["line ends that were converted twice", KEYS.join("\r\r\n")],
  ["capitals without a prefix", KEYS.map(hexOf).join("\n").toUpperCase()],
  ["padding, empty lines and repeats", ` ${[...KEYS, ...KEYS].join("\t\n\n ")}`],
  ["UTF-16", Buffer.from(`\ufeff${KEYS.join("\r\n")}\r\n`, "utf16le")],
  ["big-endian UTF-16", Buffer.from(`\ufeff${KEYS.join("\n")}`, "utf16le").swap16()],
])("reads a list with %s, wherever its chunks end", async (_name, bytes) => {
  for (let chunkBytes = 3; chunkBytes < 60; chunkBytes++) expect(await read(bytes, chunkBytes)).toEqual(KEYS);
});

test.each([
  ["an error message", "ERROR: connection lost"],
  ["a hash that was cut off", KEYS[0]?.slice(0, -1)],
  ["two hashes", KEYS.slice(0, 2).join(" ")],
  ["a SHA-256", "f".repeat(64)],
])("refuses %s, and names its line", async (_name, line) => {
  const text = `${KEYS[1]}\r\n\r\n${line}`;
  for (const chunkBytes of [46, 65_536]) await expect(read(text, chunkBytes)).rejects.toThrow("line 3 of used.txt");
});

const HEX = "a".repeat(40);

test.each([
  ["NULL", "IS NOT NULL"],
  ["\\N", "IS NOT NULL"],
  ['""', "IS NOT NULL"],
  [`\\x${HEX}`, "encode(column, 'hex')"],
  [`\\\\x${HEX}`, "encode(column, 'hex')"],
  [`0x${HEX.toUpperCase()}`, "HEX(column)"],
  [`X'${HEX}'`, "HEX(column)"],
  [`"${HEX}"`, "remove the quotes"],
  [`"sha1:${HEX}"`, "remove the quotes"],
  [`17,"sha1:${HEX}"`, "export only that column"],
  ["psql: error: connection lost", "the list may be incomplete"],
  ["ERROR:  canceling statement", "the list may be incomplete"],
  [HEX.slice(1), "has 40 hexadecimal digits"],
  ["f".repeat(64), "has 40 hexadecimal digits"],
  ["(2 rows)", "psql -At"],
  ["+------+", "psql -At"],
])("answers the line %s with the advice %s", async (line, advice) => {
  for (const text of [line, `${KEYS[0]}\n${line}`]) {
    await expect(read(text)).rejects.toThrow(advice);
    await expect(read(text)).rejects.not.toThrow("heading");
  }
});

test("suspects a heading only before the first hash", async () => {
  await expect(read(`\nblob\n${KEYS[0]}`)).rejects.toThrow(/Export one SHA-1 on each line, without a heading$/);
  await expect(read(`${KEYS[0]}\nblob`)).rejects.toThrow(/Export one SHA-1 on each line$/);
});

test("refuses an endless line at once", async () => {
  async function* endless() {
    for (;;) yield Buffer.alloc(4_096, "x");
  }
  expect((await readHashList(endless(), "the input")).problem).toMatch(/line 1 of the input is not a hash: "x{60}…"/);
});
