/**
 * `npm run campaign parallel-use -- [--seconds S] [--operations N] [--first SEED | --seed SEED] [--topology NAMES]
 * [--round N] [--without NAMES] [--slow clients,links,cpu] [--built CHECKOUT] [--keep-going]`: lets twenty clients work
 * on a few shared objects of real servers, and compares every byte. Each seed is one round of `--round` operations on new
 * drives. Without a limit, the campaign runs for a minute, or with `--seed` for that round. Names are separated by commas.
 */

import { parseArgs } from "node:util";
import { exitOnInterrupt } from "../support/machines/fleet.ts";
import { whyNoMachines } from "../support/machines/machine.ts";
import { OPERATION_NAMES } from "../support/parallel-use/mix.ts";
import { Round } from "../support/parallel-use/round.ts";
import { SCARCITIES } from "../support/parallel-use/scarcity.ts";
import { TOPOLOGIES, type Topology } from "../support/parallel-use/servers.ts";
import { Tally } from "../support/parallel-use/tally.ts";

const { values } = parseArgs({
  options: {
    seconds: { type: "string" },
    operations: { type: "string" },
    first: { type: "string" },
    seed: { type: "string" },
    topology: { type: "string" },
    round: { type: "string" },
    slow: { type: "string" },
    without: { type: "string" },
    built: { type: "string", default: "." },
    "keep-going": { type: "boolean" },
  },
});
const firstSeed = numberIn("seed") ?? numberIn("first") ?? 1;
const lastSeed = numberIn("seed") ?? Number.POSITIVE_INFINITY;
const maxOperations = numberIn("operations") ?? Number.POSITIVE_INFINITY;
const maxSeconds = numberIn("seconds") ?? (values.operations || values.seed ? Number.POSITIVE_INFINITY : 60);
const topologies = namesIn("topology", TOPOLOGIES) ?? TOPOLOGIES;
// A short run has a round on each topology too, because some operations need several machines.
const leastRoundsCount = values.seed ? 1 : topologies.length;
const roundOperations = numberIn("round") ?? Math.min(5_000, Math.ceil(maxOperations / leastRoundsCount));
const slow = namesIn("slow", SCARCITIES) ?? [];
const without = namesIn("without", OPERATION_NAMES) ?? [];

const reason = whyNoMachines();
if (reason) throw new Error(reason);
exitOnInterrupt();
await runAll();

function numberIn(option: "seconds" | "operations" | "first" | "seed" | "round"): number | undefined {
  const text = values[option];
  if (text === undefined) return undefined;
  if (/^[1-9]\d*$/.test(text)) return Number(text);
  throw new Error(`--${option}: expected a positive integer`);
}

function namesIn<Name extends string>(
  option: "topology" | "without" | "slow",
  known: readonly Name[],
): Name[] | undefined {
  const names = values[option]?.split(",") as Name[] | undefined;
  if (names?.some((name) => !known.includes(name))) throw new Error(`--${option}: expected ${known.join(", ")}`);
  return names;
}

async function runAll(): Promise<void> {
  const tally = new Tally();
  const failed: number[] = [];
  let total = 0;
  for (let seed = firstSeed; seed <= lastSeed && total < maxOperations && process.uptime() < maxSeconds; seed++) {
    const topology = topologies[(seed - 1) % topologies.length] as Topology;
    const begunSeconds = process.uptime();
    const limits = { operations: Math.min(roundOperations, maxOperations - total), seconds: maxSeconds - begunSeconds };
    const round = new Round({ seed, topology, without, slow, built: values.built, ...limits }, tally);
    const { operations, trafficSeconds, failure } = await round.run();
    total += operations;
    const times = `${trafficSeconds.toFixed(1)} s of traffic, ${(process.uptime() - begunSeconds).toFixed(1)} s in all`;
    console.log(`seed ${seed} (${topology}): ${failure ? "FAILED" : "ok"}, ${operations} operations, ${times}`);
    if (!failure) continue;
    const conditions = values.slow ? ` --slow ${values.slow}` : "";
    console.log(`${failure}\nto repeat it: --seed ${seed} --topology ${topology}${conditions}`);
    failed.push(seed);
    if (!values["keep-going"]) break;
  }
  console.table(Object.fromEntries(Object.entries(tally.counts).sort()));
  const seconds = Math.round(process.uptime());
  const throughput = Math.round(total / process.uptime());
  console.log(`${total} operations in ${seconds} s (${throughput}/s); failed seeds: ${failed.join(", ") || "none"}`);
  const untested = tally.neverSucceeded(OPERATION_NAMES.filter((name) => !without.includes(name)));
  if (untested.length > 0) console.log(`never succeeded: ${untested.join(", ")}`);
  process.exitCode = failed.length > 0 || untested.length > 0 ? 1 : 0;
}
