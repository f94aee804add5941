import { CaskError } from "../../../../src/core/errors.ts";
import { parseStamp } from "../../../../src/model/metadata/store/events/stamps.ts";
import type { StoredDetails } from "../../../../src/model/metadata/store/format/stored-row.ts";
import { textOfCursor } from "../../../../src/model/notifications/feed-cursor.ts";
import { SeededRandom } from "../../fakes/seeded-random.ts";
import { IDLE } from "../../fakes/unwired.ts";
import { BUCKET } from "../protocol/world.ts";
import { Faults } from "./faults.ts";
import { Breach, type Change, FEED } from "./judge.ts";
import { scenesFor } from "./scenes.ts";
import { Site, TARGETS } from "./site.ts";

const STEPS_COUNT = 20;
const NAMES = ["a1", "a2", "b1"];
const CLUSTERS = [
  [1, 1],
  [3, 2],
  [3, 2],
  [3, 2],
  [3, 2],
  [3, 3],
] as const;

export interface EventsOutcome {
  readonly problem: string | null;
  readonly log: readonly string[];
  readonly changesCount: number;
  readonly eventsCount: number;
}

/** Some seconds of changes and of changed rules. Three of four seeds have faults. */
export async function runEvents(seed: number): Promise<EventsOutcome> {
  const run = new Run(seed);
  const problem = await run.all().then(
    () => null,
    (error: unknown) => (error instanceof Breach ? error.message : Promise.reject(error)),
  );
  const { world, judge, nodes } = run.site;
  for (const { process } of nodes) process.kill();
  const changesCount = [...judge.changes.values()].filter(({ outcome }) => outcome === "done").length;
  return { problem, log: world.log, changesCount, eventsCount: judge.arrived.length };
}

class Run {
  readonly site: Site;
  private readonly faults: Faults;
  private readonly hasFaults: boolean;
  /** No row waits for the feed. So a run either has a reader, or forgets rows at once. */
  private readonly hasFeed: boolean;
  private readonly running: Promise<unknown>[] = [];
  private rules: Promise<unknown> = Promise.resolve();

  constructor(seed: number) {
    const random = new SeededRandom(seed);
    const needsMajority = random.next() < 0.03; // with two learners, which takes long
    const [nodes, quorum] = needsMajority
      ? [7, 2]
      : (CLUSTERS[Math.floor(random.next() * CLUSTERS.length)] ?? CLUSTERS[0]);
    this.hasFaults = seed % 4 !== 0;
    this.hasFeed = random.next() < 0.5;
    const forgetting = { keepMs: 200, purgeAfterMs: this.hasFeed ? 1e9 : 0, removeEveryMs: 1_500, spareSeriesCount: 0 };
    this.site = new Site({
      seed,
      nodes,
      quorum,
      needsMajority,
      ...forgetting,
      pageCount: random.next() < 0.7 ? 2 : 20,
    });
    this.faults = new Faults(this.site);
  }

  async all(): Promise<void> {
    const { site, faults } = this;
    const { world } = this.site;
    await site.untilComplete();
    await site.finish(this.setUp());
    for (let count = 0; count < STEPS_COUNT; count++) {
      if (this.hasFaults && site.chance(0.2)) faults.addAny();
      this.running.push(this.request());
      await world.pass(world.between(0, site.pick([5, 50, 600])));
    }
    world.afterWrite = () => undefined;
    await world.pass(Math.max(0, faults.endMs - world.time.nowMs));
    await site.finish(Promise.all(this.running));
    await site.untilComplete();
    await this.untilArrived();
    await site.until(() => this.backlog() || this.disagreement());
    if (this.hasFaults && site.nodes.length > 1 && site.chance(0.3)) await this.playScene();
    site.judge.checkArrived(this.hasFaults);
  }

  private async setUp(): Promise<void> {
    const { site } = this;
    const versioning = site.pick([undefined, undefined, "Enabled", "Suspended"] as const);
    if (versioning) await site.ask(({ objects }) => objects.bucketRequests.set(BUCKET, { versioning }));
    await site.setRules({ one: [""], two: ["a"] });
    if (this.hasFeed) void this.follow(textOfCursor(await site.pick(site.nodes).objects.feed.open(BUCKET, "now")));
  }

  /** Takes each page from another node. */
  private async follow(from: string): Promise<void> {
    const { site } = this;
    const query = {
      ...IDLE.feedQuery,
      limit: 3,
      waitMs: 2_000,
      signal: new AbortController().signal,
      select: <T>(all: T) => all,
    };
    for (let cursor = from; ; await site.sleep(site.pick([1, 1, 600]))) {
      const page = await site.ask(async ({ objects: { feed } }) => feed.next(await feed.open(BUCKET, cursor), query));
      site.world.say(`the feed gives ${page instanceof CaskError ? page.message : page.events.map(({ by }) => by)}`);
      if (page instanceof CaskError) continue;
      for (const event of page.events) site.judge.take(FEED, event);
      cursor = textOfCursor(page.cursor);
    }
  }

  private request(): Promise<unknown> {
    const { site } = this;
    const name = site.pick(NAMES);
    return site.pick<() => Promise<unknown>>([
      () => site.put(name),
      () => site.put(name),
      () => site.put(name, { expected: site.pick(["absent", "present"]) }),
      () => site.remove(name, site.pick([undefined, "present"])),
      () => site.ask(({ objects }) => objects.setAttributes(() => objects.find(BUCKET, name), { tags: { a: "b" } })),
      () => this.destroy() ?? site.put(name, { expected: "absent" }),
      () => (site.chance(0.5) ? this.putExpiring() : this.changeRules()),
    ])();
  }

  private destroy(): Promise<unknown> | undefined {
    const version = this.site.versions.pop();
    const how = { kind: "destroy", mayBypass: false } as const;
    return (
      version &&
      this.site.change("destroy", version.name, ({ objects }, by) => objects.history.change(version, how, by))
    );
  }

  private async putExpiring(): Promise<void> {
    const { judge, world, nodes } = this.site;
    const name = `a-expiring-${judge.changes.size}`;
    const times = { beginMs: world.time.nowMs, endMs: Infinity };
    const expiry: Change = { id: `expiry of ${name}`, name, kind: "expiry", outcome: "unknown", ...times };
    judge.changes.set(expiry.id, expiry);
    expiry.outcome = (
      await this.site.put(name, { expiresMs: Math.ceil(nodes[0]?.process.wallMs() ?? 0) + 500 })
    ).outcome;
  }

  private changeRules(): Promise<unknown> {
    const { site } = this;
    const prefixes = { one: site.pick([[""], [""], ["a", ""], []]), two: site.pick([["a"], ["b"], []]) };
    this.rules = this.rules.then(() => site.setRules(prefixes));
    return this.rules;
  }

  private untilArrived(): Promise<void> {
    const missing = () => this.site.judge.missing(this.hasFeed ? [...TARGETS, FEED] : TARGETS).join(", ");
    return this.site.until(() => missing() && `lost: ${missing()}`);
  }

  private backlog(): string | undefined {
    const queues = this.site.nodes.flatMap((node) => this.site.webhooks.get(node)?.status().queues ?? []);
    const stuck = queues.find(({ backlog, state }) => backlog > 0 || state !== "active");
    return stuck && `a queue never empties: ${JSON.stringify(stuck)}`;
  }

  /** All nodes must end with the change of each event that was sent, and with the same stamps in its row. */
  private disagreement(): string | undefined {
    const { nodes, judge } = this.site;
    for (const { id, event } of new Map(judge.arrived.map((each) => [each.event.stamp, each])).values()) {
      const { series, number } = parseStamp(event.stamp);
      const change = { [series]: number };
      if (!nodes.every(({ table }) => table.has(change))) return `invented: ${id} was sent, but never took effect`;
      const rows = nodes.flatMap(
        ({ table }) => (table.version(event.version.id)?.details as StoredDetails | undefined) ?? [],
      );
      if (new Set(rows.map(({ born, ended }) => `${born} ${ended}`)).size > 1) return `nodes differ about ${id}`;
    }
    return undefined;
  }

  private async playScene(): Promise<void> {
    const { site, faults } = this;
    await site.finish(site.setRules({ one: [""] }).then(() => site.pick(scenesFor(this.hasFeed))(site, faults)));
    site.modeOf = () => "up";
    await this.untilArrived();
  }
}
