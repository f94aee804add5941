import { whyNoMachines } from "../../support/machines/machine.ts";
import type { Plan } from "../../support/machines/plan.ts";
import { runPlan } from "../../support/machines/run-seed.ts";

const reason = whyNoMachines();
if (reason) console.log(`operator actions: skipped, ${reason}`);

/** A lone server grows with the new machines first. Then all three retire, and a successor is lost. */
const PLAN: Plan = {
  form: "urls",
  setsQuorums: false,
  actions: [
    { kind: "start", machines: [{ name: "a", drives: 2 }] },
    {
      kind: "start",
      machines: [
        { name: "b", drives: 1 },
        { name: "c", drives: 1 },
      ],
      late: "a",
    },
    {
      kind: "add machines",
      machines: [
        { name: "d", drives: 1 },
        { name: "e", drives: 1 },
        { name: "f", drives: 2 },
      ],
    },
    { kind: "retire machines", names: ["c", "a", "b"] },
    { kind: "lose machine", name: "e" },
  ],
};

(reason ? test.skip : test)(
  "growing, replacing and losing machines causes no violation",
  async () => expect((await runPlan(PLAN)).failure).toBeNull(),
  600_000,
);
