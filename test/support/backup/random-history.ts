import assert from "node:assert/strict";
import { listSnapshots } from "../../../src/cli/backup/snapshot.ts";
import { hasCode } from "../../../src/core/errors.ts";
import { SeededRandom } from "../fakes/seeded-random.ts";
import { MemoryTarget } from "./memory-target.ts";
import { Calendar, DAY_MS, HOUR_MS, Site } from "./site.ts";

const RULES = ["1h", "1d", "2d", "7d,4w,12m"];
const CLOCK_ERRORS_MS = [-400 * DAY_MS, -3 * DAY_MS, -HOUR_MS, HOUR_MS, 3 * DAY_MS, 400 * DAY_MS];
const EVENTFUL_DAYS = 10;
const WEEK = 7;
const DAYS_MAX_COUNT = 100;

interface Saved {
  readonly snapshot: string;
  readonly files: Record<string, string>;
}

/** Counts the losses after which files of the last backup were missing. */
export interface Losses {
  ofDisks: number;
  ofFiles: number;
}

interface Cluster {
  readonly site: Site;
  readonly name: string;
  readonly keep: string;
  /** The last backup. */
  last?: Saved;
}

/**
 * Two clusters share a target. They change files, lose most of them or all disks, are restored, and have wrong
 * clocks. Nobody accepts a loss. After a further week, new nodes restore the last snapshot from before each loss.
 * Each run has both kinds of loss.
 */
export async function runHistory(seed: number): Promise<Losses> {
  const history = new History(seed);
  try {
    return await history.run();
  } finally {
    await history.stop();
  }
}

class History {
  private readonly random: SeededRandom;
  private readonly target = new MemoryTarget();
  private readonly calendar = new Calendar();
  private readonly clusters: Cluster[];
  private readonly spare = new Site(this.target, this.calendar);
  private readonly beforeLosses: Saved[] = [];
  private readonly losses: Losses = { ofDisks: 0, ofFiles: 0 };
  private count = 0;

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
    const site = () => new Site(this.target, this.calendar);
    this.clusters = ["a", "b"].map((name) => ({ site: site(), name, keep: this.pick(RULES) }));
  }

  async run(): Promise<Losses> {
    for (const cluster of this.clusters) {
      await cluster.site.renew();
      await this.add(cluster, 4);
    }
    const isEventful = (day: number) => day < EVENTFUL_DAYS || this.lacking().length > 0;
    for (let day = 0, calmDays = 0; calmDays < WEEK; day++) {
      assert(day < DAYS_MAX_COUNT, `no loss ${this.lacking().join(" or ")} in ${day} days`);
      calmDays = isEventful(day) ? 0 : calmDays + 1;
      for (const cluster of this.clusters) await this.live(cluster, calmDays === 0);
      this.calendar.nowMs += DAY_MS;
    }
    const lasts = this.clusters.map(({ last }) => last as Saved);
    for (const { snapshot, files } of [...this.beforeLosses, ...lasts]) {
      assert((await listSnapshots(this.target)).includes(snapshot), `${snapshot} was removed`);
      await this.spare.renew();
      assert.equal((await this.spare.restore({ snapshot })).problems, 0, this.spare.notes.join("\n"));
      assert.deepEqual(await this.spare.files(), files);
    }
    return this.losses;
  }

  /** The kinds of loss that have not happened yet. */
  private lacking(): string[] {
    return Object.entries(this.losses).flatMap(([kind, count]) => (count === 0 ? kind : []));
  }

  async stop(): Promise<void> {
    await Promise.all([this.spare, ...this.clusters.map(({ site }) => site)].map((site) => site.stop()));
  }

  private async live(cluster: Cluster, isEventful: boolean): Promise<void> {
    const { site } = cluster;
    for (const clock of [site.machineClock, site.nodeClock]) {
      clock.errorMs = this.random.next() < 0.15 ? this.pick(CLOCK_ERRORS_MS) : 0;
    }
    await this.add(cluster, this.pick([0, 1]));
    await this.backUp(cluster);
    if (!isEventful || this.random.next() > 0.3) return;
    await this.lose(cluster);
    // Other applications go on. In the same bucket, their objects would make the loss a turnover.
    await this.add(cluster, this.pick([0, 0, 1, 8]), `later-${this.count}`);
    await this.backUp(cluster);
    if (this.random.next() < 0.5) await this.restore(cluster);
  }

  private async lose({ site, last }: Cluster): Promise<void> {
    const places = Object.keys(await site.files());
    if (places.length > 0) this.beforeLosses.push(last as Saved);
    const kind = this.random.next() < 0.5 ? "ofDisks" : "ofFiles";
    if (kind === "ofDisks") await site.renew();
    else for (const place of places.slice(0, Math.ceil(this.pick([0.7, 1]) * places.length))) await site.delete(place);
    const left = await site.files();
    if (Object.keys((last as Saved).files).some((place) => !(place in left))) this.losses[kind]++;
  }

  /** A restore may ask which snapshot is meant. It never brings files of the other cluster without a word. */
  private async restore({ site, name }: Cluster): Promise<void> {
    const before = await site.files();
    site.notes.length = 0;
    try {
      await site.restore();
    } catch (error) {
      if (!hasCode(error, "PRECONDITION_FAILED")) throw error;
      await site.restore({ snapshot: this.pick([...error.message.matchAll(/--snapshot (\S+)/g)])[1] });
      return;
    }
    const added = Object.entries(await site.files()).filter(([place]) => !(place in before));
    if (added.some(([, text]) => !text.startsWith(name))) assert.match(site.notes.join(), /from another cluster/);
  }

  private async backUp(cluster: Cluster): Promise<void> {
    this.calendar.nowMs += 1_000;
    cluster.last = { snapshot: (await cluster.site.backUp(cluster.keep)).snapshot, files: await cluster.site.files() };
  }

  private async add({ site, name }: Cluster, count: number, bucket = "docs"): Promise<void> {
    for (let i = 0; i < count; i++)
      await site.put(`${bucket}/${1_000 + ++this.count}`, `${name} ${1_000 + this.count}`);
  }

  private pick<T>(items: readonly T[]): T {
    return items[Math.floor(this.random.next() * items.length)] as T;
  }
}
