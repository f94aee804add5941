import { type ParseArgsOptionsConfig, parseArgs } from "node:util";
import { forEachOf } from "../../../src/core/async/concurrently.ts";

/** What one seed of a simulator has shown. */
export interface Outcome {
  readonly problem: string | null;
  readonly log: readonly string[];
  /** How often each kind of fault and answer happened. */
  readonly events: ReadonlyMap<string, number>;
}

export interface Campaign {
  readonly runSeed: (seed: number) => Promise<Outcome>;
  /** The default of `--seeds`. */
  readonly seedsCount?: number;
  /** What must happen in a long campaign. Otherwise the judge proves nothing about it. */
  readonly expectedEvents?: readonly string[];
  /** Shorter campaigns need not have all expected events. */
  readonly allEventsSeedsCount?: number;
  /** Leaves out some seeds. They don't count towards `--seeds`. */
  readonly isChosen?: (seed: number) => boolean;
  /** How many seeds run at once. More than one needs a `runSeed` that works in other processes. */
  readonly parallelCount?: number;
  /** The further options that the caller reads from the command line. */
  readonly ownOptions?: ParseArgsOptionsConfig;
}

const PROGRESS_EVERY_MS = 60_000;

/**
 * The seed loop of all simulators. It runs the seeds that the command line names, and sets the exit code if one has a
 * violation or an expected event never happens. `--seed N` prints the log of one seed. `--until-breach` stops at the
 * first violation, with the line that `campaign mutants` looks for.
 */
export async function runCampaign(campaign: Campaign): Promise<void> {
  const { runSeed, expectedEvents = [], allEventsSeedsCount = 100, parallelCount = 1 } = campaign;
  Error.stackTraceLimit = 0; // thousands of errors are expected

  const { seeds, printsLog, stopsAtViolation } = readCommandLine(campaign);
  const totals = new Map(expectedEvents.map((event) => [event, 0]));
  let violationsCount = 0;
  let doneCount = 0;
  let reportedMs = 0;
  const summary = () => `${doneCount} seeds in ${process.uptime().toFixed(0)} s: ${violationsCount} with a violation`;

  await forEachOf(seeds, parallelCount, async (seed) => {
    const { problem, log, events } = await runSeed(seed);
    doneCount++;
    for (const [event, times] of events) totals.set(event, (totals.get(event) ?? 0) + times);
    if (printsLog) console.log(log.join("\n"));
    if (problem !== null) {
      violationsCount++;
      console.log(`${stopsAtViolation ? "found after " : ""}seed ${seed}: ${problem}`);
      if (stopsAtViolation) process.exit(1);
    }
    if (performance.now() - reportedMs > PROGRESS_EVERY_MS) {
      reportedMs = performance.now();
      console.log(summary());
    }
  });

  const missing = seeds.length < allEventsSeedsCount ? [] : expectedEvents.filter((event) => totals.get(event) === 0);
  if (seeds.length > 1) console.log([...totals].map(([event, total]) => `${total} ${event}`).join(", "));
  if (missing.length > 0) console.log(`never happened: ${missing.join(", ")}`);
  console.log(summary());
  if (violationsCount + missing.length > 0) process.exitCode = 1;
}

function readCommandLine({ seedsCount = 100, isChosen = () => true, ownOptions }: Campaign) {
  const { values } = parseArgs({
    options: {
      ...ownOptions,
      seeds: { type: "string", default: String(seedsCount) },
      from: { type: "string", default: "1" },
      seed: { type: "string" },
      "until-breach": { type: "boolean", default: false },
    },
  });
  const stopsAtViolation = values["until-breach"];
  if (values.seed !== undefined) return { seeds: [Number(values.seed)], printsLog: true, stopsAtViolation };

  const seeds: number[] = [];
  for (let seed = Number(values.from); seeds.length < Number(values.seeds); seed++) {
    if (isChosen(seed)) seeds.push(seed);
  }
  if (seeds.length === 0) throw new Error("--seeds: expected a positive integer");
  return { seeds, printsLog: false, stopsAtViolation };
}

/** Counts how often each event is in a list. */
export function countEvents(events: readonly string[]): Map<string, number> {
  const counts = new Map<string, number>();
  for (const event of events) counts.set(event, (counts.get(event) ?? 0) + 1);
  return counts;
}
