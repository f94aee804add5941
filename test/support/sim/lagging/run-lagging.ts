import { SeededRandom } from "../../fakes/seeded-random.ts";
import { type Layout, Site, type SiteOptions, Violation } from "./site.ts";
import { Situations } from "./situations.ts";

/** Consecutive seeds take these in turn. */
const SITUATIONS = ["allAtOnce", "noFault", "slowPeer", "learner", "shortAbsence", "backlog"] as const;

type Situation = (typeof SITUATIONS)[number];

const WITH_LEARNER: readonly Layout[] = [
  { drives: "aabc", namesQuorum: "majority" },
  { drives: "aabbcc", namesQuorum: "majority" },
];
const ALL_LAYOUTS: readonly Layout[] = [
  ...WITH_LEARNER,
  { drives: "abc", namesQuorum: "majority" },
  { drives: "abc", namesQuorum: "write-quorum" },
];

/** With these sizes, some dozens of rows are staged and applied in steps, as tens of thousands are in production. */
const SMALL_BACKLOGS = { partCount: 10, stepCount: 10, atOnceCount: 40 };

/** Sends the same requests to a single node and to a cluster with a node that is behind, and compares the answers. */
export async function runLagging(seed: number) {
  const situation = SITUATIONS[seed % SITUATIONS.length] as Situation;
  const site = new Site(seed, optionsOf(seed, situation));
  const situations = new Situations(site);
  let problem: string | null = null;
  try {
    await site.run(async () => {
      await situations.begin();
      site.cluster.say(`== ${situation}`);
      await situations[situation]();
      await situations.end();
    });
  } catch (error) {
    if (!(error instanceof Violation)) throw error;
    problem = `${situation}: ${error.message}`;
  }
  return { problem, log: site.cluster.history, events: site.cluster.events };
}

function optionsOf(seed: number, situation: Situation): SiteOptions {
  const random = new SeededRandom(seed);
  const layouts = situation === "learner" || situation === "allAtOnce" ? WITH_LEARNER : ALL_LAYOUTS;
  const layout = layouts[Math.floor(random.next() * layouts.length)] as Layout;
  const hasBacklog = situation === "backlog" || situation === "allAtOnce";
  return { ...layout, hasMasterKey: random.next() < 0.4, ...(hasBacklog && { backlogSizes: SMALL_BACKLOGS }) };
}
