import { runEvents } from "../support/sim/events/run-events.ts";

/** `npm run campaign events` runs 2,000 seeds. */
test.each([1, 2, 3, 4])("seed %i loses and invents no event", async (seed) => {
  const { problem, eventsCount } = await runEvents(seed);
  expect(problem).toBeNull();
  expect(eventsCount).toBeGreaterThan(0);
});
