import { Site, Violation } from "./site.ts";
import { Steps } from "./steps.ts";

const ROUNDS_COUNT = 2;

const FAULTS = ["longAbsence", "longAbsence", "replaceDrive", "shareDisk"] as const;

export interface CapacityOutcome {
  readonly problem: string | null;
  readonly log: readonly string[];
  readonly events: ReadonlyMap<string, number>;
}

/** Some weeks of a nearly full cluster. Each round fills it, has one fault, deletes objects and lets days pass. */
export async function runCapacity(seed: number): Promise<CapacityOutcome> {
  const site = new Site(seed);
  const steps = new Steps(site);
  const growingRound = site.layout.grows ? site.pick([0, 1]) : null;
  let problem: string | null = null;
  try {
    await steps.begin();
    if (site.hasMachineWithTwoDrives && site.chance(0.4)) await steps.absencesInTurn();
    for (let round = 0; round < ROUNDS_COUNT; round++) {
      await steps.fill();
      if (round === growingRound) steps.addMachine();
      else if (round === ROUNDS_COUNT - 1 && site.isUnequal) await steps.growMetadata();
      else await steps[site.pick(FAULTS)]();
      await steps.settle();
      await steps.deleteSome();
      if (site.chance(0.3)) await steps.purge();
      await steps.skipDays();
      await steps.check();
    }
    await steps.finish();
  } catch (error) {
    if (!(error instanceof Violation)) throw error;
    problem = error.message;
    site.say(problem);
  }
  return { problem, log: site.cluster.history, events: site.cluster.events };
}
