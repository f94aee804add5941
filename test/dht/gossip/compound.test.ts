import * as fc from "fast-check";
import { makeCompound, readCompound } from "../../../src/dht/gossip/wire/packet-codec.ts";
import { hex, makeCompounds, VECTORS } from "../../support/gossip/gossip-vectors.ts";

const split = VECTORS.compounds.filter(({ parts }) => parts);

test.each(split.map((vector) => [vector.name, vector] as const))("%s", (_name, vector) => {
  const parts = vector.parts?.map(hex) ?? [];
  expect(makeCompound(parts).toString("hex")).toBe(vector.hex);
  expect(textOf(readCompound(hex(vector.hex).subarray(1)))).toEqual({ parts: vector.parts, missingCount: 0 });
});

test("splits 300 parts into two compound messages, as Go's gossip does", () => {
  const [first, second] = split.filter(({ name }) => name.startsWith("300 messages"));
  const parts = [...(first?.parts ?? []), ...(second?.parts ?? [])].map(hex);
  expect(parts).toHaveLength(300);
  expect(makeCompounds(parts).map((bytes) => bytes.toString("hex"))).toEqual([first?.hex, second?.hex]);
});

test("decodes 300 parts in one compound message, whose count overflows, as Go does, but never encodes them", () => {
  const vector = VECTORS.compounds.find(({ readAs }) => readAs);
  expect(textOf(readCompound(hex(vector?.hex ?? "").subarray(1)))).toEqual({
    parts: vector?.readAs?.parts,
    missingCount: vector?.readAs?.truncated,
  });
  expect(() => makeCompound(Array(256).fill(hex("0800")))).toThrow("256 parts");
});

test("never encodes a part that is longer than its length field allows", () => {
  expect(makeCompound([new Uint8Array(65_535)])).toHaveLength(2 + 2 + 65_535);
  expect(() => makeCompound([new Uint8Array(65_536)])).toThrow("65536 bytes");
});

test("returns no message for no parts", () => {
  expect(makeCompounds([])).toEqual([]);
});

test("decodes what it encoded", async () => {
  await fc.assert(
    fc.property(fc.array(fc.uint8Array({ maxLength: 20 }), { maxLength: 600 }), (parts) => {
      const compounds = makeCompounds(parts).map((bytes) => readCompound(bytes.subarray(1)));
      expect(compounds.map(({ missingCount }) => missingCount)).toEqual(compounds.map(() => 0));
      expect(compounds.flatMap((compound) => compound.parts)).toEqual(parts);
    }),
  );
});

function textOf({ parts, missingCount }: ReturnType<typeof readCompound>) {
  return { parts: parts.map((part) => Buffer.from(part).toString("hex")), missingCount };
}
