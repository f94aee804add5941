import type { Event } from "../support/sim/lagging/events.ts";
import { runLagging } from "../support/sim/lagging/run-lagging.ts";

const RUNS: { situation: string; seed: number; expected: Event[] }[] = [
  {
    situation: "with a slow peer",
    seed: 8,
    expected: ["slow peer left behind", "request to a node that lacks the change"],
  },
  { situation: "with a slow peer, a learner and a returning node", seed: 12, expected: ["request during a backlog"] },
];

// `npm run campaign lagging` runs more.
test.each(RUNS)(
  "a cluster $situation answers as a single node does",
  async ({ seed, expected }) => {
    const { problem, events } = await runLagging(seed);
    expect(problem).toBeNull();
    expect(expected.filter((event) => !events.has(event))).toEqual([]);
  },
  240_000,
);
