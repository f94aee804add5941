import { parseArgs } from "node:util";
import { runCampaign } from "../support/sim/campaign.ts";
import { EVENTS } from "../support/sim/races/events.ts";
import { runRaces } from "../support/sim/races/run-races.ts";

/**
 * `npm run campaign races [-- --seeds 100] [--from 1] [--seed N] [--pair A+B] [--state NAME] [--races 3]`: overlaps pairs
 * of operations on one node and across a slow link, and compares each outcome with the two serial orders. `--seed N`
 * prints one run. `--pair` takes several pairs with commas, and a `*` at the end of a name.
 *
 * It also checks that nobody gains access, with further requests of the second client (`--follow-ups C,D`), and with crashes of the
 * first one's node (`--crashes yes` or `no`).
 */

const OPTIONS = {
  pair: { type: "string" },
  state: { type: "string" },
  races: { type: "string" },
  "follow-ups": { type: "string" },
  crashes: { type: "string" },
} as const;

const { values } = parseArgs({ options: OPTIONS, strict: false });
const {
  pair,
  state,
  races,
  "follow-ups": followUps,
  crashes,
} = values as Partial<Record<keyof typeof OPTIONS, string>>;
const selection = {
  pair,
  state,
  racesCount: races === undefined ? undefined : Number(races),
  followUps,
  crashes: crashes === undefined ? undefined : crashes === "yes",
};

await runCampaign({ runSeed: (seed) => runRaces(seed, selection), expectedEvents: EVENTS, ownOptions: OPTIONS });
