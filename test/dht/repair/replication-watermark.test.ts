import { keyOfBytes } from "../../../src/core/key.ts";
import { ReplicationWatermark } from "../../../src/dht/repair/replication-watermark.ts";

/** Each text has a letter for each blob that one comparison misses. They begin at the times 0, 1, 2 and so on. */
test.each([
  { comparisons: [""], untilMs: 0, hasOverdue: false },
  { comparisons: ["a"], untilMs: null, hasOverdue: false },
  { comparisons: ["a", "ab"], untilMs: null, hasOverdue: true },
  { comparisons: ["", "a"], untilMs: 0, hasOverdue: false },
  { comparisons: ["", "a", "ab", "abc"], untilMs: 0, hasOverdue: true },
  { comparisons: ["a", "ab", "bc", "cd"], untilMs: 1, hasOverdue: true },
  { comparisons: ["a", "a", ""], untilMs: 2, hasOverdue: false },
])("the watermark stays before the oldest missing replica: $comparisons", ({ comparisons, ...expected }) => {
  const watermark = new ReplicationWatermark();
  for (const [begunMs, letters] of comparisons.entries()) {
    watermark.advance(begunMs, new Set([...letters].map((letter) => keyOfBytes(Buffer.from(letter)))));
  }
  expect(watermark).toMatchObject(expected);
});
