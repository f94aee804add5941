import { Suspicion } from "../../../src/dht/gossip/swim/suspicion.ts";

const begun = (wanted = 2) => new Suspicion({ from: "a", wanted, minMs: 4_000, maxMs: 24_000, nowMs: 1_000 });

test("ends earlier with each further confirmation, but not before the minimum timeout", () => {
  const suspicion = begun();
  expect(suspicion.dueMs()).toBe(25_000);
  expect(suspicion.confirm("b")).toBe(true);
  expect(suspicion.dueMs()).toBe(12_381);
  expect(suspicion.confirm("c")).toBe(true);
  expect(suspicion.dueMs()).toBe(5_000);
});

test("ignores repeated confirmations and those beyond the expected number", () => {
  const suspicion = begun();
  expect(suspicion.confirm("a")).toBe(false);
  suspicion.confirm("b");
  expect(suspicion.confirm("b")).toBe(false);
  suspicion.confirm("c");
  for (let i = 0; i < 1_000; i++) expect(suspicion.confirm(`invented-${i}`)).toBe(false);
  expect(suspicion.confirmations).toBe(2);
});

test("ends after the minimum timeout if no other member can confirm it", () => {
  expect(begun(0).dueMs()).toBe(5_000);
});

test("does not count the time for which this process was suspended", () => {
  const suspicion = begun();
  suspicion.postpone(3_000);
  expect(suspicion.dueMs()).toBe(28_000);
});
