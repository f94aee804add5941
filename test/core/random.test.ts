import * as fc from "fast-check";
import { SystemRandom } from "../../src/core/random.ts";
import { SeededRandom } from "../support/fakes/seeded-random.ts";

const UUID = /^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/;

function sequence(seed: number): unknown[] {
  const random = new SeededRandom(seed);
  return [...Array.from({ length: 20 }, () => random.next()), random.uuid(), random.hex(8)];
}

test("returns the same sequence for the same seed, and another one for another seed", async () => {
  await fc.assert(
    fc.property(fc.integer(), (seed) => {
      expect(sequence(seed)).toEqual(sequence(seed));
      expect(sequence(seed)).not.toEqual(sequence(seed + 1));
    }),
  );
});

test("returns a fixed sequence for a seed in all versions, so that noted seeds stay valid", () => {
  const random = new SeededRandom(1);
  expect(random.next()).toBe(0.6270739405881613);
  expect(random.next()).toBe(0.002735721180215478);
});

test.each([
  ["seeded", () => new SeededRandom(7)],
  ["system", () => new SystemRandom()],
])(
  "the %s source returns evenly distributed numbers in [0, 1), and well-formed UUIDs and hex strings",
  (_name, make) => {
    const random = make();
    const tenths = new Array<number>(10).fill(0);
    const values = Array.from({ length: 10_000 }, () => random.next());
    expect(values.filter((value) => !(value >= 0 && value < 1))).toEqual([]);
    for (const value of values) {
      tenths[Math.floor(value * 10)] = (tenths[Math.floor(value * 10)] as number) + 1;
    }
    expect(Math.min(...tenths)).toBeGreaterThan(800);
    expect(random.uuid()).toMatch(UUID);
    expect(random.uuid()).not.toBe(random.uuid());
    expect(random.hex(16)).toMatch(/^[0-9a-f]{32}$/);
    expect(random.hex(0)).toBe("");
  },
);

test("the UUID of a seed is its first 16 bytes with version and variant", () => {
  const digits = [...new SeededRandom(2).hex(16)].with(12, "4").with(16, "8").join("");
  expect(new SeededRandom(2).uuid().replaceAll("-", "")).toBe(digits);
});

test("the system source returns any number of bytes, each only once", () => {
  const random = new SystemRandom();
  expect(random.hex(16)).not.toBe(random.hex(16));
  expect(random.hex(3_000)).toHaveLength(6_000);
});
