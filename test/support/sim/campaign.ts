import { type ParseArgsOptionsConfig, parseArgs } from "node:util";

/** Fewer seeds need not have all events. */
const ALL_EVENTS_SEEDS_COUNT = 100;

interface Outcome {
  readonly problem: string | null;
  readonly log: readonly string[];
  readonly events: ReadonlyMap<string, number>;
}

/**
 * Runs the seeds that the command line names. Sets the exit code if one has a violation, or an event never happens.
 * `ownOptions` are the further options that the caller reads from the command line.
 */
export async function runCampaign(
  runSeed: (seed: number) => Promise<Outcome>,
  expectedEvents: readonly string[],
  ownOptions: ParseArgsOptionsConfig = {},
) {
  Error.stackTraceLimit = 0; // thousands of errors are expected

  const { values } = parseArgs({
    options: {
      ...ownOptions,
      seeds: { type: "string", default: "100" },
      from: { type: "string", default: "1" },
      seed: { type: "string" },
      "until-breach": { type: "boolean", default: false },
    },
  });

  const first = Number(values.seed ?? values.from);
  const count = values.seed === undefined ? Number(values.seeds) : 1;
  const totals = new Map(expectedEvents.map((event) => [event, 0]));
  let violationsCount = 0;
  for (let seed = first; seed < first + count; seed++) {
    const { problem, log, events } = await runSeed(seed);
    for (const [event, total] of totals) totals.set(event, total + (events.get(event) ?? 0));
    if (values.seed !== undefined) console.log(log.join("\n"));
    if (problem === null) continue;
    violationsCount++;
    if (values["until-breach"]) {
      console.log(`found after seed ${seed}: ${problem}`);
      process.exit(1);
    }
    console.log(`seed ${seed}: ${problem}`);
  }
  const missing = count < ALL_EVENTS_SEEDS_COUNT ? [] : expectedEvents.filter((event) => totals.get(event) === 0);
  if (count > 1) console.log([...totals].map(([event, total]) => `${total} ${event}`).join(", "));
  if (missing.length > 0) console.log(`never happened: ${missing.join(", ")}`);
  console.log(`${count} seeds in ${process.uptime().toFixed(0)} s: ${violationsCount} with a violation`);
  process.exitCode = violationsCount + missing.length > 0 ? 1 : 0;
}
