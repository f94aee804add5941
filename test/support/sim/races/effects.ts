import { isDeepStrictEqual } from "node:util";
import { Site } from "../lagging/site.ts";
import { OPERATIONS, PAIRS, type Pair, statesFor } from "./pairs.ts";
import { startSite } from "./run-races.ts";
import { Trial } from "./trial.ts";

/**
 * Returns the operations that change nothing that the judge sees, in any state that suits them. Such an operation would
 * pass every race, for example because its request is malformed.
 */
export async function operationsWithoutEffect(): Promise<string[]> {
  const site = new Site(1, { drives: "a", namesQuorum: "majority", hasMasterKey: true });
  const withoutEffect: string[] = [];
  await site.run(async () => {
    await startSite(site);
    for (const [index, operation] of OPERATIONS.entries()) {
      const pair = PAIRS.find(({ a, b }) => a === operation && b === operation) as Pair;
      if (!(await hasEffect(site, pair, `effect-${index}`))) withoutEffect.push(operation.name);
    }
  });
  return withoutEffect;
}

async function hasEffect(site: Site, pair: Pair, bucketPrefix: string): Promise<boolean> {
  const { reference } = site;
  for (const [index, state] of statesFor(pair).entries()) {
    const trial = new Trial(site, pair, `${bucketPrefix}-${index}-bucket`);
    await trial.prepare(reference, state);
    await trial.look(reference);
    const before = trial.outcome().views;
    await trial.perform("a", reference);
    await trial.look(reference);
    if (!isDeepStrictEqual(trial.outcome().views, before)) return true;
  }
  return false;
}
