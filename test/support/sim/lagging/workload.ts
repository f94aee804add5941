import { isDeepStrictEqual } from "node:util";
import { BOSS } from "../../access/policies.ts";
import type { Host } from "../sim-cluster.ts";
import { type Action, Bucket, KEY } from "./bucket.ts";
import { createBucket } from "./bucket-actions.ts";
import { allReads, inspect } from "./inspection.ts";
import { beginUpload, put, putOther } from "./object-actions.ts";
import { hasBacklog, type Site } from "./site.ts";
import { ALL_ACTIONS, type Topic } from "./topics.ts";

/** The share of actions from other topics, which find dependencies that no topic lists. */
const OFF_TOPIC_SHARE = 0.15;

/** The random requests about one topic. A situation decides when each step runs, and through which node. */
export class Workload {
  private readonly site: Site;
  private readonly topic: Topic;
  /** The last one is in use. Each of the others has had a write that got 503. */
  private readonly buckets: Bucket[] = [];
  private writer: Host | undefined;

  constructor(site: Site, topic: Topic) {
    this.site = site;
    this.topic = topic;
  }

  private get bucket(): Bucket {
    return this.buckets.at(-1) as Bucket;
  }

  /** Gets the bucket ready for a change. One whose state is uncertain is replaced. */
  async prepare(hosts: readonly Host[]): Promise<void> {
    const { site, topic, buckets } = this;
    if (buckets.length === 0 || this.bucket.judge.isUncertain) await this.addBucket(hosts);
    else if (topic.reset) await this.bucket.perform(topic.reset, site.pick(hosts));
  }

  private async addBucket(hosts: readonly Host[]): Promise<void> {
    const { site, topic, buckets } = this;
    buckets.push(new Bucket(site, `${topic.name}-${String(buckets.length).padStart(2, "0")}`));
    const pendingUpload = site.chance(0.5) ? [beginUpload] : [];
    for (const action of [createBucket, put, putOther, ...topic.setup, ...pendingUpload, inspect])
      await this.bucket.perform(action, site.pick(hosts));
  }

  /** Lets a node fill its caches with the state before a change. */
  async warm(host: Host): Promise<void> {
    await this.bucket.perform((bucket) => bucket.s3(`HEAD ${bucket.object}`), host);
  }

  async change(host: Host): Promise<void> {
    this.writer = host;
    await this.bucket.perform(this.choose(this.topic.changes), host);
  }

  async use(host: Host): Promise<void> {
    const { site, topic, bucket } = this;
    const action = this.choose(topic.uses);
    const callers = { admin: BOSS, user: bucket.user, anonymous: null };
    const refusedBefore = bucket.judge.unavailableCount;
    this.noteLag(host);
    const outcome = await bucket.perform(action, host, callers[topic.caller ?? "admin"]);
    const isRefused = bucket.judge.isUncertain || bucket.judge.unavailableCount > refusedBefore;
    site.note(isRefused ? "dependent request got 503" : "dependent request compared");
    if (outcome && outcome.status < 300) site.note(`${action.name} succeeded`);
  }

  async inspect(host: Host): Promise<void> {
    await this.bucket.perform(inspect, host);
  }

  async audit(): Promise<void> {
    const { site } = this;
    for (const bucket of this.buckets) await bucket.judge.audit(site.pick(site.listening), allReads(bucket));
  }

  private choose(actions: readonly Action[]): Action {
    return this.site.pick(this.site.chance(OFF_TOPIC_SHARE) ? ALL_ACTIONS : actions);
  }

  private noteLag(host: Host): void {
    const { site, bucket, writer = host } = this;
    const stateOn = ({ run }: Host) => run?.shownVersion(bucket.name, KEY)?.details;
    if (hasBacklog(host)) site.note("request during a backlog");
    else if (!hasBacklog(writer) && !isDeepStrictEqual(stateOn(host), stateOn(writer)))
      site.note("request to a node that lacks the change");
  }
}
