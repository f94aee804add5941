import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { messageOf } from "../../../src/core/errors.ts";
import { SeededRandom } from "../fakes/seeded-random.ts";
import { Fleet } from "./fleet.ts";
import { Judge } from "./judge.ts";
import { withTraffic } from "./traffic.ts";

export interface Trial {
  readonly fleet: Fleet;
  readonly judge: Judge;
  /** Records the next step, for the report of a failure. */
  readonly note: (step: string) => void;
}

export interface Outcome {
  readonly summary: string;
  /** The steps, the violations and the place of the logs. Null if there was no violation. */
  readonly failure: string | null;
}

/** Runs `work` on a new fleet under traffic. After a violation, the drives, logs and last statuses stay on disk. */
export async function runTrial(
  work: (trial: Trial) => Promise<void>,
  { built = ".", seed = 1 } = {},
): Promise<Outcome> {
  const fleet = new Fleet(built);
  const judge = new Judge(fleet);
  const steps: string[] = [];
  const note = (step: string) => void steps.push(`${new Date().toISOString()} ${step}`);
  const begunMs = performance.now();
  await withTraffic(fleet, judge.ledger, new SeededRandom(seed), () => work({ fleet, judge, note })).catch(
    (error: unknown) => judge.ledger.report("no progress", messageOf(error)),
  );
  const seconds = Math.round((performance.now() - begunMs) / 1_000);
  const summary = `${judge.ledger.acknowledged.size} acknowledged writes in ${seconds} s`;
  if (judge.violations.length === 0) {
    await fleet.remove();
    return { summary, failure: null };
  }
  for (const machine of fleet.running) {
    writeFileSync(`${machine.folder}-status.json`, JSON.stringify(await machine.status().catch(messageOf), null, 2));
  }
  await fleet.kill();
  const lines = [...steps, ...judge.violations, `logs and drives: ${fleet.folder}`];
  const failure = lines.map((line) => `  ${line}`).join("\n");
  writeFileSync(join(fleet.folder, "report.txt"), `${failure}\n`);
  return { summary, failure };
}

export function describeOutcome({ summary, failure }: Outcome): string {
  return failure ? `FAILED, ${summary}\n${failure}` : `ok, ${summary}`;
}
