import { keyOfBytes } from "../../../src/core/key.ts";
import { RecentUses } from "../../../src/dht/replica/recent-uses.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";

const keyOf = (number: number) => keyOfBytes(Buffer.from(String(number)));

function setUp(sizeBytes: number) {
  const time = { ms: 5_000.5 };
  return { time, uses: new RecentUses({ nowMs: () => time.ms }, sizeBytes) };
}

test("no use is forgotten, even in a filter that is far too small", () => {
  const random = new SeededRandom(1);
  const { time, uses } = setUp(256);
  const usedMs = new Map<number, number>();
  for (let step = 0; step < 2_000; step++) {
    time.ms += random.next() * 150;
    const number = Math.floor(random.next() * 500);
    uses.note(keyOf(number));
    usedMs.set(number, time.ms);
  }
  expect([...usedMs].filter(([number, ms]) => !uses.mayHaveSince(keyOf(number), ms))).toEqual([]);
});

test("a blob is unused from a tenth of a second after its last use, and unknown before the start", () => {
  const { time, uses } = setUp(4_096);
  expect(uses.mayHaveSince(keyOf(1), time.ms)).toBe(false);
  expect(uses.mayHaveSince(keyOf(1), time.ms - 1)).toBe(true);
  uses.note(keyOf(1));
  expect(uses.mayHaveSince(keyOf(1), time.ms + 100)).toBe(false);
});

test("old uses hide no unused blob, and few are hidden while there are 20 slots for each recent use", () => {
  const { time, uses } = setUp(4 * 20 * 1_000);
  for (let number = 0; number < 30_000; number++) uses.note(keyOf(number));
  time.ms += 1_000;
  for (let number = 30_000; number < 31_000; number++) uses.note(keyOf(number));
  const old = Array.from({ length: 10_000 }, (_, number) => keyOf(number));
  expect(old.filter((key) => uses.mayHaveSince(key, time.ms)).length).toBeLessThan(50);
});
