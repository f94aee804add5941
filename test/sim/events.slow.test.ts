import { runEvents } from "../support/sim/events/run-events.ts";

/** `npm run campaign events` runs 2,000 seeds. In seeds 1 and 3, a crash prevents all writes. */
test.each([2, 4, 5, 6])("seed %i loses and invents no event", async (seed) => {
  const { problem, eventsCount } = await runEvents(seed);
  expect(problem).toBeNull();
  expect(eventsCount).toBeGreaterThan(0);
});
