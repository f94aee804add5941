import { CaskError } from "../../../../src/core/errors.ts";
import type { BucketSettings } from "../../../../src/model/buckets/settings.ts";
import { LifecycleWorker } from "../../../../src/model/objects/versions/lifecycle.ts";
import type { NamesNode } from "../protocol/names-node.ts";
import type { Host } from "../protocol/world.ts";
import { ALL } from "./judge.ts";
import type { Machines } from "./machines.ts";
import { Breach, BUCKETS, type Bucket, RETENTION_DAYS, type Truth } from "./truth.ts";

/** Its one file gets a delete marker from a lifecycle rule. The judge only lists it. */
const RULED = "ruled";

const SETTINGS: Record<string, Partial<BucketSettings>> = {
  plain: {},
  versioned: { versioning: "Enabled" },
  locked: { versioning: "Enabled", objectLock: { byDefault: { mode: "COMPLIANCE", days: RETENTION_DAYS } } },
  [RULED]: {
    versioning: "Enabled",
    lifecycle: { rules: [{ id: "day", isEnabled: true, form: "rule", prefix: "", days: 1 }] },
  },
};

const NEVER_ABORTED = new AbortController().signal;

/** Changes settings, purges, and runs the workers. It notes in the truth what each of these may remove. */
export class Operator {
  private readonly machines: Machines;
  private readonly truth: Truth;

  constructor(machines: Machines, truth: Truth) {
    this.machines = machines;
    this.truth = truth;
  }

  /** For a cluster whose lists are empty. */
  async found(): Promise<void> {
    const { machines } = this;
    await machines.gather();
    const result = await machines.ask(machines.pick(machines.hosts), async ({ objects }) => {
      for (const [bucket, settings] of Object.entries(SETTINGS)) await objects.bucketRequests.create(bucket, settings);
      await objects.put(
        { bucket: RULED, name: "a", type: null, headers: {}, metadata: {}, expiresMs: null },
        {} as never,
      );
    });
    if (result instanceof CaskError) throw new Breach(`a new cluster refuses a change: ${result.message}`);
    this.truth.bornMs = machines.nowMs;
  }

  async purge(host: Host): Promise<void> {
    const { machines } = this;
    const result = await machines.ask(host, ({ objects }) => objects.history.purgeDeleted());
    machines.say(`at ${host.uuid}: purge -> ${result instanceof CaskError ? result.code : "done"}`);
    if (result instanceof CaskError && result.code === "DONT_KNOW") return;
    for (const bucket of BUCKETS) this.truth.release(bucket, machines.nowMs);
    machines.events.note("purge");
  }

  /** Null: the bucket follows CASK_FILES_KEEP again. */
  async setKeep(host: Host, bucket: Bucket, seconds: number | null): Promise<void> {
    const { machines, truth } = this;
    this.release(bucket);
    const result = await machines.ask(host, ({ objects }) =>
      objects.bucketRequests.set(bucket, { keep: objects.history.keepSetting(bucket, seconds) }),
    );
    if (result instanceof CaskError) throw new Breach(`the keep of ${bucket} can't be set: ${result.message}`);
    machines.say(`at ${host.uuid}: ${bucket} keeps files for ${seconds} s`);
    if (seconds === null) truth.keepMs.delete(bucket);
    else truth.keepMs.set(bucket, 1_000 * seconds);
    machines.events.note("keep of a bucket");
  }

  /** Runs one step of the removal and of the lifecycle rules. No bucket may become unlistable by that. */
  async work(hosts: readonly Host[]): Promise<void> {
    const { machines } = this;
    const listable = machines.hasQuorum ? [] : await this.listable();
    for (const host of hosts) {
      const results = [await machines.ask(host, ({ collector }) => collector.step(NEVER_ABORTED))];
      results.push(await machines.ask(host, applyRules));
      machines.say(`at ${host.uuid}: workers -> ${results.map((each) => JSON.stringify(each))}`);
    }
    for (const bucket of BUCKETS) this.release(bucket);
    if (listable.length === 0) return;
    const still = await this.listable();
    const lost = listable.find((each) => !still.includes(each));
    if (lost) throw new Breach(`workers have made ${lost} unlistable`);
    machines.events.note("listed without a quorum");
  }

  private release(bucket: Bucket): void {
    const { machines, truth } = this;
    truth.release(bucket, machines.nowMs - (truth.keepMs.get(bucket) ?? machines.longestKeepMs));
  }

  private async listable(): Promise<string[]> {
    const { machines } = this;
    const found: string[] = [];
    for (const host of machines.running) {
      for (const bucket of Object.keys(SETTINGS)) {
        const listing = await machines.ask(host, ({ objects }) => objects.list(bucket, ALL));
        if (!(listing instanceof CaskError)) found.push(`${bucket} on node ${host.uuid}`);
      }
    }
    return found;
  }
}

function applyRules({ objects: { buckets, history }, metastore, replicator, collector }: NamesNode) {
  return new LifecycleWorker({ metastore, buckets, replicator, history, isFirst: () => collector.isFirst() }).step();
}
