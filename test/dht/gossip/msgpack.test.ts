import { MsgpackReader } from "../../../src/dht/gossip/codec/msgpack-reader.ts";
import { MsgpackScanner } from "../../../src/dht/gossip/codec/msgpack-scanner.ts";
import { MsgpackWriter } from "../../../src/dht/gossip/codec/msgpack-writer.ts";
import { readStruct, STRUCTS } from "../../../src/dht/gossip/codec/structs.ts";

const bytesOf = (hex: string) => Buffer.from(hex, "hex");
const scan = (hex: string, maxBytes = 9_999) => new MsgpackScanner(maxBytes).scan(bytesOf(hex));
const zeros = (count: number) => "00".repeat(count);

test.each([
  ..."7f e0 80 810102 90 9101 a0 a161 c0 c3 c40101 c5000101 c60000000101 c7010501 c800010501 c9000000010501".split(" "),
  ..."d90161 da000161 db0000000161 dc000101 dd0000000101 de00010102 df000000010102".split(" "),
  ...Object.entries({
    ca: 4,
    cb: 8,
    cc: 1,
    cd: 2,
    ce: 4,
    cf: 8,
    d0: 1,
    d1: 2,
    d2: 4,
    d3: 8,
    d4: 2,
    d5: 3,
    d8: 17,
    c50100: 256,
  }).map(([head, count]) => head + zeros(count)),
])("finds the end of each type (%#)", (hex) => {
  expect(scan(`${hex}c1`, hex.length / 2)).toBe(hex.length / 2);
  for (let end = 0; end < Math.min(hex.length, 40); end += 2) expect(scan(hex.slice(0, end))).toBeNull();
  expect(() => scan(hex, hex.length / 2 - 1)).toThrow("too many bytes");
});

test("accepts as many nested values as Go", () => {
  for (const inner of ["00", "c400"]) expect(scan("91".repeat(1_023) + inner)).not.toBeNull();
  expect(() => scan(`${"91".repeat(1_024)}00`)).toThrow("depth");
});

test.each<["int" | "bool" | "raw" | "container", unknown, string]>([
  ["int", 127, "7f cc7f cd007f ce0000007f cf000000000000007f"],
  ["int", -32, "e0 d0e0 d1ffe0 d2ffffffe0 d3ffffffffffffffe0 cfffffffffffffffe0"],
  ["int", 0, "c0"],
  ["bool", true, "c3 01"],
  ["bool", false, "c2 00 c0"],
  [
    "raw",
    Uint8Array.of(1, 2),
    "a20102 c4020102 d9020102 c500020102 db000000020102 920102 dc00020102 dd000000020102 810102 de00010102 df000000010102",
  ],
  ["raw", Uint8Array.of(), "80 90 a0"],
  ["container", { kind: "array", count: 0 }, "90 dc0000 dd00000000"],
  ["container", { kind: "map", count: 0 }, "80 de0000 df00000000"],
])("reads the %s %j in each spelling", (method, value, spellings) => {
  for (const hex of spellings.split(" ")) {
    expect(new MsgpackReader(bytesOf(hex))[method]()).toEqual(value);
    expect(() => new MsgpackReader(bytesOf(hex.slice(0, -2)))[method]()).toThrow("ends too early");
  }
});

test.each([
  [31, "1f 1f bf"],
  [32, "20 20 da0020"],
  [128, "cc80 d10080 da0080"],
  [256, "cd0100 d10100 da0100"],
  [32_768, "cd8000 d200008000 da8000"],
  [65_536, "ce00010000 d200010000 db00010000"],
])("writes %i as unsigned, signed and length like Go", (value, hex) => {
  const written = new MsgpackWriter(1).uint(value).int(value).raw(Buffer.alloc(value)).finish();
  expect(written.subarray(0, -value).toString("hex")).toBe(hex.replaceAll(" ", ""));
});

test.each([
  ["8f", 30],
  ["9f", 15],
  ["bf", 31],
])("reads the longest short form %s", (head, count) => {
  expect([new MsgpackReader(bytesOf(head + zeros(count))).raw()?.length, scan(head + zeros(count))]).toEqual([
    count,
    count + 1,
  ]);
});

test.each<["int" | "raw" | "container", string, string]>([
  ["container", "a0", "neither a map"],
  ["container", "7f", "neither a map"],
  ["int", "80", "not an integer"],
  ["raw", "91cd0100", "0 to 255"],
  ["raw", "91ff", "0 to 255"],
  ["raw", "91cfffffffffffffffff", "0 to 255"],
])("refuses the %s %s", (method, hex, message) => {
  expect(() => new MsgpackReader(bytesOf(hex))[method]()).toThrow(message);
});

test.each(["90", "80", "dc0000", "de0000"])("counts the container %s as a level", (inner) => {
  expect(() => scan("91".repeat(1_023) + inner)).toThrow("depth");
});

test("missing fields are zero, and numbers must fit their fields", () => {
  expect(readStruct(bytesOf("c0"), STRUCTS.compress)).toEqual({ algo: 0, buf: null });
  expect(readStruct(bytesOf("80"), STRUCTS.pushPullHeader)).toEqual({ nodes: 0, userStateLen: 0, join: false });
  expect(() => readStruct(bytesOf("91cd0100"), STRUCTS.compress)).toThrow("0 to 255");
});
