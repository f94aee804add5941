import { SeededRandom } from "../../fakes/seeded-random.ts";
import { Site, Violation } from "../lagging/site.ts";
import { AccessJudge, type Script } from "./access-judge.ts";
import type { Event } from "./events.ts";
import { PairJudge } from "./judge.ts";
import {
  followUpsOf,
  needsMasterKey,
  operationNamed,
  PAIRS,
  type Pair,
  pairsNamed,
  statesFor,
  swapped,
} from "./pairs.ts";
import { clusterStage, type DistantNode, setLatency, singleNodeStage } from "./stages.ts";
import type { State } from "./subject.ts";
import { pauseWorker } from "./workers.ts";

/** Enough for a new cluster to choose its voters. */
const START_MS = 20_000;
const PAIRS_PER_SEED = 20;
const RACES_PER_STAGE = 3;
/** Chosen pairs are examined more closely. */
const RACES_PER_STAGE_IF_CHOSEN = 8;

const CRASHING_SHARE = 1 / 3;

/** A run fails if a greater share of its races has a 503, or if a smaller share on either stage really overlaps. */
const REFUSED_MAX_SHARE = 0.35;
const OVERLAP_MIN_SHARE = 0.5;

/** Consecutive seeds take these in turn, and so cover all pairs. */
export const BATCHES: readonly (readonly Pair[])[] = [
  ...batchesOf(PAIRS.filter((pair) => !needsMasterKey(pair))),
  ...batchesOf(PAIRS.filter(needsMasterKey)),
];

export interface Selection {
  /** Names for `pairsNamed`, separated by commas. Default: the seed's batch. */
  readonly pair?: string | undefined;
  /** The name of the starting state. Default: the seed chooses one for each pair. */
  readonly state?: string | undefined;
  readonly racesCount?: number | undefined;
  /** Operations that the second client sends after its first, separated by commas. Default: the seed chooses up to two. */
  readonly followUps?: string | undefined;
  /** Whether the node of the first request crashes. Default: in one of three seeds. */
  readonly crashes?: boolean | undefined;
}

/** Overlaps pairs of operations on one node and on a cluster, and compares the outcomes with the serial ones. */
export async function runRaces(seed: number, selection: Selection = {}) {
  const pairs = selection.pair?.split(",").flatMap(pairsNamed) ?? (BATCHES[seed % BATCHES.length] as Pair[]);
  const hasMasterKey = pairs.some(needsMasterKey) || new SeededRandom(seed).next() < 0.3;
  const site = new Site(seed, { drives: "abc", namesQuorum: "majority", hasMasterKey });
  const problems: string[] = [];
  try {
    await site.run(async () => {
      for await (const problem of judgeAll(site, pairs, selection)) problems.push(problem);
    });
    problems.push(...weaknessesOf(site, selection));
  } catch (error) {
    if (!(error instanceof Violation)) throw error;
    problems.push(error.message);
  }
  const { history: log, events } = site.cluster;
  return { problem: problems.length > 0 ? problems.join("\n") : null, log, events };
}

/** Waits for the nodes. Lifecycle rules then apply only when a trial runs the worker. */
export async function startSite(site: Site): Promise<void> {
  await site.clock.sleep(START_MS);
  for (const host of [site.reference, ...site.listening]) pauseWorker(host, "lifecycle");
}

async function* judgeAll(site: Site, pairs: readonly Pair[], selection: Selection): AsyncGenerator<string> {
  await startSite(site);
  const distant = site.chance(0.3) ? addDistantNode(site) : undefined;
  const racesCount = selection.racesCount ?? (selection.pair ? RACES_PER_STAGE_IF_CHOSEN : RACES_PER_STAGE);
  const withCrashes = selection.crashes ?? site.chance(CRASHING_SHARE);
  let bucketsCount = 0;
  const newBucketName = () => `race-${String(bucketsCount++).padStart(5, "0")}`;
  for (const listed of pairs) {
    const pair = site.chance(0.5) ? listed : swapped(listed);
    const state = selection.state ? stateNamed(pair, selection.state) : site.pick(statesFor(pair));
    const stages = [singleNodeStage(site), clusterStage(site, pair, distant)];
    yield* await new PairJudge(site, pair, state, newBucketName).judge(stages, racesCount);
    // In a chosen pair, the operation that is named first is the one that crashes.
    const isReversed =
      selection.pair !== undefined && !selection.pair.split(",").some((each) => each.startsWith(`${pair.a.name}+`));
    const script = scriptOf(site, isReversed ? swapped(pair) : pair, state, selection);
    if (script) {
      const stage = clusterStage(site, script.pair, distant);
      yield* await new AccessJudge(site, script, newBucketName).judge(stage, racesCount, withCrashes);
    }
    const isLeftBehind = distant && site.listening.some(({ run }) => run?.blobs.slowPeers.has(distant.host.uuid));
    if (isLeftBehind) site.cluster.count("pair with a peer left behind" satisfies Event);
  }
}

/** Returns undefined for a pair with a background worker, which has no request to crash in. */
function scriptOf(site: Site, pair: Pair, state: State, { followUps }: Selection): Script | undefined {
  const choices = followUpsOf(pair);
  const seeded = () => Array.from({ length: choices.length > 0 ? site.pick([0, 1, 2]) : 0 }, () => site.pick(choices));
  const operations = [pair.a, pair.b, ...(followUps?.split(",").map(operationNamed) ?? seeded())];
  const [first, ...others] = operations.filter((operation) => "request" in operation);
  return first && others.length === operations.length - 1 ? { pair, state, first, others } : undefined;
}

function addDistantNode(site: Site): DistantNode {
  const distant = { host: site.pick(site.listening), latencyMs: site.pick([40, 100]) };
  setLatency(site, distant.host, distant.latencyMs);
  return distant;
}

function stateNamed(pair: Pair, wanted: string): State {
  const { states } = pair.subject;
  const state = states.find(({ name }) => name === wanted);
  if (state) return state;
  throw new Error(`${pair.name} has no state ${wanted}. Its states are ${states.map(({ name }) => name).join(", ")}`);
}

/** Says why a run shows too little. A chosen pair may always conflict, so it only needs one race without a 503. */
function weaknessesOf(site: Site, selection: Selection): string[] {
  const countOf = (event: Event) => site.cluster.events.get(event) ?? 0;
  const weaknesses: string[] = [];
  for (const stage of ["one node", "cluster"] as const) {
    const share = countOf(`overlap on ${stage}`) / countOf(`race on ${stage}`);
    if (share < OVERLAP_MIN_SHARE) weaknesses.push(`only ${percent(share)} of the races on ${stage} overlapped`);
  }
  const refusedShare = countOf("race with a 503") / (countOf("race on one node") + countOf("race on cluster"));
  const isTooOften = selection.pair ? refusedShare === 1 : refusedShare > REFUSED_MAX_SHARE;
  if (isTooOften) weaknesses.push(`${percent(refusedShare)} of the races had a 503`);
  return weaknesses;
}

function percent(share: number): string {
  return `${Math.round(100 * share)} %`;
}

/** Deals the pairs out like cards, so that each batch has all kinds. */
function batchesOf(pairs: readonly Pair[]): Pair[][] {
  const count = Math.ceil(pairs.length / PAIRS_PER_SEED);
  return [...Map.groupBy(pairs, (_, index) => index % count).values()];
}
