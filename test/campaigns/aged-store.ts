/**
 * `npm run campaign aged-store -- [--objects 1000000,10000000] [--seconds 60] [--rounds 7] [--stores FOLDER]`: runs
 * every route and each long job on stores with the past of a year. It fails if anything holds the main thread for more
 * than 100 ms of CPU time, if a request costs more than twice as much in a larger store as in the first one, or if the
 * server needs more than 1 GiB. `--stores` keeps the generated stores for later runs, which doubles the disk space
 * of about 2 GB for a million objects. `--verbose` prints the cost of each request. Needs Linux.
 */
import { statSync } from "node:fs";
import { loadavg } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { MIB } from "../../src/core/limits.ts";
import { unmeasuredRoutes } from "../support/aged/coverage.ts";
import { shapeOf } from "../support/aged/generator.ts";
import { FIRST_USES, Measurement } from "../support/aged/measure.ts";
import type { Reading } from "../support/aged/meter.ts";
import { AgedServer } from "../support/aged/server.ts";
import { exitOnInterrupt, Fleet } from "../support/machines/fleet.ts";
import { whyNoMachines } from "../support/machines/machine.ts";

const STALL_MAX_MS = 100;
const COST_MAX_FACTOR = 2;
const MEMORY_MAX_BYTES = 1_024 * MIB;

/** The status costs more up to 200,000 deleted or overwritten versions. With this share, a million objects come close. */
const CHURN_SHARE = 0.05;

const { values } = parseArgs({
  options: {
    objects: { type: "string", default: "1000000,10000000" },
    seconds: { type: "string", default: "60" },
    rounds: { type: "string", default: "7" },
    stores: { type: "string" },
    verbose: { type: "boolean", default: false },
  },
});
const durationMs = 1_000 * Number(values.seconds);

function fail(violation: string): void {
  console.log(`  FAILED: ${violation}`);
  process.exitCode = 1;
}

function printJob(name: string, { cpuMs, stallMs, threadStallMs, peakBytes }: Reading, elapsedMs: number): void {
  const time = `${(elapsedMs / 1_000).toFixed(1)} s, CPU time ${(cpuMs / 1_000).toFixed(1)} s`;
  const stalls = `longest step ${stallMs.toFixed()} ms (other threads ${threadStallMs.toFixed()} ms)`;
  console.log(`  ${name}: ${time}, ${stalls}, peak memory ${Math.round(peakBytes / MIB)} MiB`);
}

async function start(fleet: Fleet, objectCount: number): Promise<Measurement> {
  const server = new AgedServer(fleet);
  const shape = { ...shapeOf(objectCount), churnCount: Math.ceil(objectCount * CHURN_SHARE) };
  if (values.stores) await server.generateOrReuse(shape, join(values.stores, String(objectCount)));
  else await server.generate(shape);
  const databaseBytes = statSync(join(server.dataFolder, "files.sqlite")).size;
  console.log(`${objectCount} objects, ${(databaseBytes / 1e9).toFixed(1)} GB of metadata`);

  const measurement = new Measurement(server);
  measurement.onJob = printJob;
  await measurement.start(durationMs);
  return measurement;
}

function judgeLimits(measurement: Measurement): void {
  for (const failure of measurement.failures) fail(failure);
  const stallsMs = measurement.maxima("stallMs");
  stallsMs.delete(FIRST_USES); // printed, but not judged
  for (const [name, ms] of stallsMs) {
    if (ms > STALL_MAX_MS) fail(`${name} held the main thread for ${ms.toFixed()} ms`);
  }
  const peakBytes = Math.max(...measurement.maxima("peakBytes").values());
  if (peakBytes > MEMORY_MAX_BYTES) fail(`the server took ${Math.round(peakBytes / MIB)} MiB`);
  console.log(`  longest step ${Math.max(...stallsMs.values()).toFixed()} ms, load average ${loadavg()[1]}`);
}

function judgeCosts(smaller: Measurement, larger: Measurement): void {
  const factors: number[] = [];
  for (const name of larger.requests.keys()) {
    const smallerMs = smaller.costOf(name, "cpuMs");
    const largerMs = larger.costOf(name, "cpuMs");
    const comparison = `${name} takes ${largerMs.toFixed(1)} ms, and ${smallerMs.toFixed(1)} ms in the first store`;
    if (largerMs > COST_MAX_FACTOR * smallerMs) fail(comparison);
    else if (values.verbose) console.log(`  ${comparison}`);
    factors.push(largerMs / smallerMs);
  }
  factors.sort((a, b) => a - b);
  const median = factors[Math.floor(factors.length / 2)]?.toFixed(2);
  console.log(`  relative cost of ${factors.length} requests: median ${median}, at most ${factors.at(-1)?.toFixed(2)}`);
}

const reason = whyNoMachines();
if (reason) throw new Error(reason);
exitOnInterrupt();

for (const route of unmeasuredRoutes()) fail(`${route} has no probe in test/support/aged/`);
const fleet = new Fleet();
try {
  const objectCounts = values.objects.split(",").map(Number);
  const measurements: Measurement[] = [];
  for (const objectCount of objectCounts) measurements.push(await start(fleet, objectCount));

  console.log("requests");
  await Measurement.runRequests(measurements, Number(values.rounds));
  for (const larger of measurements.slice(1)) judgeCosts(measurements[0] as Measurement, larger);

  for (const [index, measurement] of measurements.entries()) {
    console.log(`jobs with ${objectCounts[index]} objects`);
    await measurement.runJobs(durationMs);
    judgeLimits(measurement);
  }
} finally {
  await fleet.remove();
}
