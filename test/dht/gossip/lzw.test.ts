import * as fc from "fast-check";
import { inflateLzw } from "../../../src/dht/gossip/codec/lzw-decoder.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { hex, VECTORS } from "../../support/gossip/gossip-vectors.ts";
import { deflateLzw } from "../../support/gossip/lzw-encoder.ts";

const MAX_BYTES = 1_000_000;

const inflate = (bytes: Uint8Array, maxBytes = MAX_BYTES) => inflateLzw(bytes, maxBytes);

test.each(VECTORS.lzw.map((vector) => [vector.name, vector] as const))("%s", (_name, { plain, lzw }) => {
  expect(inflate(hex(lzw)).toString("hex")).toBe(plain);
  expect(deflateLzw(hex(plain)).toString("hex")).toBe(lzw);
});

describe("the encoder and the decoder", () => {
  const symbols = (count: number, maxLength: number) => fc.array(fc.nat(count - 1), { maxLength, size: "max" });

  test.each([
    ["a few different symbols", symbols(3, 20_000)],
    ["all byte values", symbols(256, 20_000)],
    ["a single symbol", symbols(1, 20_000)],
  ])("restore %s", async (_name, bytes) => {
    await fc.assert(
      fc.property(bytes, (values) => {
        const plain = Buffer.from(values);
        expect(inflate(deflateLzw(plain)).equals(plain)).toBe(true);
      }),
      { numRuns: 60 },
    );
  });

  /**
   * Encoder and decoder could disagree where the code width changes and where the table is full.
   */
  test("restore data of any length without repetitions, beyond the first clear code", () => {
    const random = new SeededRandom(7);
    const bytes = Uint8Array.from({ length: 9_000 }, () => Math.floor(random.next() * 256));
    const around = [250, 510, 765, 1_020, 2_040, 3_830, 4_090, 7_680].flatMap((end) =>
      Array.from({ length: 40 }, (_, i) => end - 20 + i),
    );
    const wrong = around.filter(
      (length) => !inflate(deflateLzw(bytes.subarray(0, length))).equals(bytes.subarray(0, length)),
    );
    expect(wrong).toEqual([]);
  });

  test("can be reused for the next data", () => {
    for (const { plain, lzw } of [...VECTORS.lzw, ...VECTORS.lzw])
      expect(inflateLzw(hex(lzw), MAX_BYTES).toString("hex")).toBe(plain);
  });
});

test("keeps a full table until a clear code: Go's reader accepts this, although its writer never does it", () => {
  const plain = Buffer.from(Uint8Array.from({ length: 9_000 }, (_, i) => (i * i * 31 + (i >> 3)) & 255));
  expect(inflate(literalCodes(plain)).equals(plain)).toBe(true);
  // The last entry of the table is the sequence of byte 3,838 and the next one. It must still be
  // valid much later.
  const twice = Buffer.concat([plain, plain.subarray(3_837, 3_839), plain.subarray(3_837, 3_839)]);
  expect(inflate(literalCodes(plain, [4_095, 4_095])).equals(twice)).toBe(true);
});

describe("the decoder", () => {
  test("decodes data up to the limit and rejects longer data", () => {
    const deflated = deflateLzw(Buffer.alloc(1_000, 97));
    expect(inflate(deflated, 1_000)).toHaveLength(1_000);
    expect(() => inflate(deflated, 999)).toThrow(expect.objectContaining({ reason: "limit" }));
  });

  test.each([
    ["empty data", ""],
    ["data without an end code", "00c308"],
    ["a code that does not exist yet", "ffffffff"],
    ["a sequence as the first code", "020302"],
  ])("rejects %s", (_name, bytes) => {
    expect(() => inflate(hex(bytes))).toThrow(expect.objectContaining({ reason: "lzw" }));
  });

  test("decodes or rejects any bytes", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 3_000 }), (bytes) => {
        try {
          inflate(bytes, 10_000);
        } catch (error) {
          expect(error).toMatchObject({ name: "Refused" });
        }
      }),
    );
  });
});

/**
 * Encodes each byte as a separate code, with one clear code at the start and the code widths that
 * the decoder expects.
 */
function literalCodes(plain: Uint8Array, further: readonly number[] = []): Buffer {
  let bits = "";
  let width = 9;
  let highest = 257;
  const push = (code: number) => {
    bits += [...code.toString(2).padStart(width, "0")].reverse().join("");
  };
  push(256);
  for (const code of [...plain, ...further]) {
    push(code);
    if (highest < 4_095) highest++;
    if (highest === 2 ** width && width < 12) width++;
  }
  push(257);
  const bytes = bits.match(/.{1,8}/g) ?? [];
  return Buffer.from(bytes.map((byte) => Number.parseInt([...byte].reverse().join(""), 2)));
}
