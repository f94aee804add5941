import * as fc from "fast-check";
import { InFlight } from "../../src/core/memory/in-flight.ts";

test("holds the same items in the same order as a Set, also if an item is removed twice", async () => {
  const steps = fc.array(fc.oneof(fc.constant("add" as const), fc.nat(8)), { maxLength: 60, size: "max" });
  const property = fc.property(steps, (steps) => {
    const inFlight = new InFlight<{ id: number }>();
    const model = new Set<number>();
    const removers: (() => void)[] = [];
    for (const step of steps) {
      if (step === "add") {
        model.add(removers.length);
        removers.push(inFlight.add({ id: removers.length }));
      } else {
        model.delete(step);
        removers[step]?.();
      }
      expect(inFlight.items().map(({ id }) => id)).toEqual([...model]);
    }
  });
  await fc.assert(property, { seed: 1 });
});
