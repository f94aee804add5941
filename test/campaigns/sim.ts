import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";
import { missingEvents } from "../support/sim/expected-events.ts";
import { isForNames, runSeed } from "../support/sim/run-seed.ts";
import { runSeeds } from "../support/sim/seed-pool.ts";

/**
 * `npm run sim [-- --seeds 10000] [--from 1] [--processes 2] [--only names|blobs] [--seed N]`: simulates clusters of
 * three to five nodes with blobs or named files under many faults, one for each seed, with the
 * production code.
 * Uses one process per core by default. `--seed N` runs one seed and prints its history.
 */

Error.stackTraceLimit = 0; // thousands of errors are expected

const { values } = parseArgs({
  options: {
    seeds: { type: "string", default: "200" },
    from: { type: "string", default: "1" },
    only: { type: "string" },
    seed: { type: "string" },
    processes: { type: "string", default: String(availableParallelism()) },
    "until-breach": { type: "boolean", default: false },
  },
});

const PROGRESS_EVERY_COUNT = 100;
const write = (line: string) => process.stdout.write(`${line}\n`);

if (values.seed !== undefined) await one(Number(values.seed));
else await many(Number(values.from), Number(values.seeds));

async function one(seed: number): Promise<void> {
  const result = await runSeed({ seed });
  for (const line of result.history) write(line);
  write(`seed ${seed}: ${result.breaches.length} breaches, log ${result.digest}`);
  for (const breach of result.breaches) write(`  ${breach}`);
  process.exitCode = result.breaches.length === 0 ? 0 : 1;
}

async function many(from: number, count: number): Promise<void> {
  const begun = performance.now();
  const events = new Map<string, number>();
  let bad = 0;
  let done = 0;
  const seeds: number[] = [];
  for (let seed = from; seeds.length < count; seed++) {
    if (values.only === undefined || isForNames(seed) === (values.only === "names")) seeds.push(seed);
  }
  for await (const { seed, ...result } of runSeeds(seeds, Number(values.processes))) {
    done++;
    for (const [event, times] of result.events) events.set(event, (events.get(event) ?? 0) + times);
    if (result.breaches.length > 0) {
      bad++;
      if (values["until-breach"]) {
        write(`found after ${done} seeds, by seed ${seed}: ${result.breaches[0]}`);
        return;
      }
      write(`seed ${seed}: ${result.breaches.length} breaches (npm run sim -- --seed ${seed})`);
      for (const breach of result.breaches.slice(0, 3)) write(`  ${breach}`);
    }
    if (done % PROGRESS_EVERY_COUNT === 0)
      write(`${done} seeds in ${secondsSince(begun).toFixed(0)} s: ${bad} with breaches`);
  }
  const seconds = secondsSince(begun);
  for (const [event, times] of [...events].sort()) write(`${String(times).padStart(9)}  ${event}`);
  const each = `${(seconds / count).toFixed(2)} s each, ${values.processes} in parallel`;
  write(`${count} seeds in ${seconds.toFixed(0)} s (${each}): ${bad} with breaches`);
  if (bad === 0) write(`with 95 % confidence, fewer than ${(3 / count).toExponential(1)} of all seeds have a breach`);
  const missing = count >= 200 && values.only === undefined ? missingEvents(events) : [];
  if (missing.length > 0) write(`expected events that did not occur: ${missing.join(", ")}`);
  process.exitCode = bad === 0 && missing.length === 0 ? 0 : 1;
}

function secondsSince(begun: number): number {
  return (performance.now() - begun) / 1_000;
}
