import type { Events } from "./events.ts";
import { Machines } from "./machines.ts";
import { Steps } from "./steps.ts";
import { Breach, MINUTE_MS } from "./truth.ts";

type Step = { [Name in keyof Steps]: Steps[Name] extends () => Promise<void> ? Name : never }[keyof Steps];
type Weights = Partial<Record<Step, number>>;

const STEPS_COUNT = 50;

/** Clients send these only while a quorum runs. Otherwise most names would soon have an unknown outcome. */
const CHANGES: Weights = { put: 14, delete: 3, hold: 1, destroy: 3, rollBack: 3 };
const ALWAYS: Weights = { skip: 9, probe: 5, work: 5, start: 1, heal: 1 };

/** Each run has about half of these groups. */
const FAULTS: readonly Weights[] = [
  { stop: 2 },
  { breakClock: 1, splitClocks: 2, correctClocks: 1, purgeAhead: 1 },
  { replaceDisk: 1 },
  { copyNode: 1, putBack: 1 },
  { purge: 1 },
  { setBucketKeep: 1, setNodeKeep: 1 },
  { backUp: 2, restore: 1, restoreForgotten: 1 },
  { backUp: 1, loseAllDisks: 1 },
];

export interface PastOutcome {
  readonly problem: string | null;
  readonly log: readonly string[];
  readonly events: Events;
}

/** Some weeks of changes and faults, one after the other. */
export async function runPast(seed: number): Promise<PastOutcome> {
  const machines = new Machines(seed);
  const steps = new Steps(machines);
  const others = [ALWAYS, ...FAULTS.filter(() => machines.chance(0.5))].flatMap(repeated);
  const all = [...repeated(CHANGES), ...others];
  let problem: string | null = null;
  try {
    await steps.operator.found();
    await machines.skip(2 * MINUTE_MS);
    for (let count = 0; count < STEPS_COUNT; count++) {
      await steps[machines.pick(machines.hasQuorum ? all : others)]();
      steps.judge.bytes();
    }
    await steps.finish();
  } catch (error) {
    if (!(error instanceof Breach)) throw error;
    problem = error.message;
  }
  return { problem, log: machines.world.log, events: machines.events };
}

function repeated(weights: Weights): Step[] {
  return Object.entries(weights).flatMap(([step, count]) => Array<Step>(count).fill(step as Step));
}
