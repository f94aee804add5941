import { isDeepStrictEqual } from "node:util";
import { type Site, Violation } from "../lagging/site.ts";
import { describeDifferences, differencesBetween, type SerialOutcome } from "./comparison.ts";
import type { Event } from "./events.ts";
import { exceptionsFor } from "./exceptions.ts";
import type { Pair } from "./pairs.ts";
import type { Stage } from "./stages.ts";
import { SIDES, type Side, type State } from "./subject.ts";
import { Trial } from "./trial.ts";

/** Enough for all nodes to have each change, also one that got 503 or that no writer waits for. */
const SETTLE_MS = 2_000;

const BOTH_ORDERS: readonly (readonly Side[])[] = [
  ["a", "b"],
  ["b", "a"],
];

interface Race {
  readonly trial: Trial;
  /** How long after `a` the operation `b` began. It is negative if `b` began first. */
  readonly offsetMs: number;
  readonly durationMs: Readonly<Record<Side, number>>;
}

/** Overlaps one pair in one starting state, and compares each outcome with those of the serial orders. */
export class PairJudge {
  private readonly site: Site;
  private readonly pair: Pair;
  private readonly state: State;
  private readonly newBucketName: () => string;
  private readonly serialOutcomes = new Map<string, SerialOutcome>();

  constructor(site: Site, pair: Pair, state: State, newBucketName: () => string) {
    this.site = site;
    this.pair = pair;
    this.state = state;
    this.newBucketName = newBucketName;
  }

  /** Resolves with a report for each stage on which an outcome is neither serial nor an accepted exception. */
  async judge(stages: readonly Stage[], racesCount: number): Promise<string[]> {
    const { site, pair, state } = this;
    site.cluster.say(`== ${pair.name} in ${state.name}`);
    const [aFirst, bFirst] = await this.serialOutcomesFor(BOTH_ORDERS);
    if (!isDeepStrictEqual({ ...aFirst, order: "" }, { ...bFirst, order: "" })) this.note("serial orders differ");
    const reports: string[] = [];
    for (const stage of stages) {
      const problems: string[] = [];
      for (const race of await this.runRaces(stage, racesCount)) problems.push(...(await this.problemsOf(race, stage)));
      const heading = `${pair.name} in ${state.name}, ${problems.length} of ${racesCount} on ${stage.description}`;
      if (problems.length > 0) reports.push(`${heading}, ${problems[0]}`);
    }
    this.note("pair judged");
    return reports;
  }

  /**
   * The first race begins both operations at once, and shows how long they take. The others are spread from `a` beginning
   * as `b` ends to `b` beginning as `a` ends.
   */
  private async runRaces(stage: Stage, count: number): Promise<Race[]> {
    const { site } = this;
    site.cluster.say(`-- ${stage.description}`);
    const first = await this.race(stage, 0);
    const races = [first];
    const { a: latestMs, b: earliestMs } = first.durationMs;
    for (let slice = 0; slice < count - 1; slice++) {
      const position = (slice + site.random.next()) / (count - 1);
      races.push(await this.race(stage, position * (earliestMs + latestMs) - earliestMs));
    }
    // These views come late, so they also show a change that is lost only when the nodes exchange their rows.
    for (const host of stage.bystanders) {
      await site.clock.sleep(SETTLE_MS);
      for (const { trial } of races) await trial.look(host);
    }
    return races;
  }

  private async race(stage: Stage, offsetMs: number): Promise<Race> {
    const { clock } = this.site;
    const trial = new Trial(this.site, this.pair, this.newBucketName());
    await trial.prepare(stage.builder, this.state);
    const restoreSpeed = stage.slowDown();
    const perform = async (side: Side, delayMs: number) => {
      if (delayMs > 0) await clock.sleep(delayMs);
      const begunMs = clock.nowMs();
      await trial.perform(side, stage.hosts[side], stage.bodyDelayMs[side]);
      return clock.nowMs() - begunMs;
    };
    const [a, b] = await Promise.all([perform("a", -offsetMs), perform("b", offsetMs)]);
    if (trial.uncertain.size > 0) await clock.sleep(SETTLE_MS);
    await Promise.all([...new Set(Object.values(stage.hosts))].map((host) => trial.look(host)));
    restoreSpeed();
    return { trial, offsetMs, durationMs: { a, b } };
  }

  private async problemsOf({ trial, offsetMs, durationMs }: Race, stage: Stage): Promise<string[]> {
    const isOverlap = offsetMs < durationMs.a && -offsetMs < durationMs.b;
    this.note(`race on ${stage.name}`);
    if (isOverlap) this.note(`overlap on ${stage.name}`);
    if (trial.refused.size > 0) this.note("race with a 503");

    const outcome = trial.outcome();
    const allowed = await this.serialOutcomesFor(ordersFor(trial.uncertain));
    const comparisons = allowed.map((serial) => ({ ...serial, differences: differencesBetween(outcome, serial) }));
    const matches = comparisons.filter(({ differences }) => differences.length === 0).map(({ order }) => order);
    if (isOverlap && matches.join() === "a, then b") this.note("overlap ended as a, then b");
    if (isOverlap && matches.join() === "b, then a") this.note("overlap ended as b, then a");
    if (matches.length > 0) return [];

    for (const { differences } of comparisons) {
      const exceptions = exceptionsFor(this.pair, stage.name === "cluster", differences);
      if (!exceptions) continue;
      const names = exceptions.map(({ name }) => name).join(", ");
      this.site.cluster.say(`${trial.fixture.bucket} shows an accepted exception: ${names}`);
      this.note("race with an accepted exception");
      return [];
    }
    const details = comparisons.flatMap(({ order, differences }) => [
      `  unlike "${order}":`,
      ...describeDifferences(differences).map((line) => `    ${line}`),
    ]);
    const refusals = [...trial.refused].map((side) => `, ${side} got 503`).join("");
    return [
      [`as in ${trial.fixture.bucket} with b ${Math.round(offsetMs)} ms after a${refusals}`, ...details].join("\n"),
    ];
  }

  private async serialOutcomesFor(orders: readonly (readonly Side[])[]): Promise<SerialOutcome[]> {
    const outcomes: SerialOutcome[] = [];
    for (const sides of orders) {
      const order = sides.join(", then ") || "neither";
      const outcome = this.serialOutcomes.get(order) ?? (await this.runInTurn(order, sides));
      this.serialOutcomes.set(order, outcome);
      outcomes.push(outcome);
    }
    return outcomes;
  }

  private async runInTurn(order: string, sides: readonly Side[]): Promise<SerialOutcome> {
    const { site, pair, state } = this;
    const { reference } = site;
    const trial = new Trial(site, pair, this.newBucketName());
    await trial.prepare(reference, state);
    for (const side of sides) {
      await site.clock.sleep(1); // no two changes have the same time
      await trial.perform(side, reference);
    }
    if (trial.refused.size > 0) throw new Violation(`${pair.name} in ${state.name}: 503 in the order ${order}`);
    await trial.look(reference);
    const { answers, views } = trial.outcome();
    return { order, answers, view: views.get(reference.uuid) ?? {} };
  }

  private note(event: Event): void {
    this.site.cluster.count(event);
  }
}

/** Returns both orders, and those without the operations that need not have taken effect. */
function ordersFor(uncertain: ReadonlySet<Side>): (readonly Side[])[] {
  const withoutOne = [...uncertain].map((absent) => SIDES.filter((side) => side !== absent));
  const withoutBoth = uncertain.size === SIDES.length ? [[]] : [];
  return [...BOTH_ORDERS, ...withoutOne, ...withoutBoth];
}
