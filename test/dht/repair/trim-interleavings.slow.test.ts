import { runInterleaving } from "../../support/trim-interleavings.ts";

test("four nodes with different views that trim one blob in random orders always leave the maximum number of replicas", async () => {
  const fewest = new Map<number, number>();
  let deletes = 0;
  for (let seed = 1; seed <= 1_500; seed++) {
    const max = 1 + (seed % 3);
    const result = await runInterleaving(seed, max);
    deletes += result.deletes;
    if (result.fewest < max) throw new Error(`seed ${seed}: ${result.fewest} replicas were left, ${max} are required`);
    fewest.set(result.fewest - max, (fewest.get(result.fewest - max) ?? 0) + 1);
  }
  // Proves that the test is meaningful: many replicas are deleted, down to the allowed number.
  expect(deletes).toBeGreaterThan(500);
  expect(fewest.get(0)).toBeGreaterThan(20);
}, 300_000);
