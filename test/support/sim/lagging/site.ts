import type { Random } from "../../../../src/core/random.ts";
import { BOSS } from "../../access/policies.ts";
import type { Answered } from "../../s3/signed-request.ts";
import { keyOf } from "../names/encryption.ts";
import type { NodeRun, SimSettings } from "../node-run.ts";
import { SimClock } from "../sim-clock.ts";
import { type Host, SimCluster } from "../sim-cluster.ts";
import { Endpoint, type Request } from "./endpoint.ts";
import type { Event } from "./events.ts";

/** Handlers that yield to the event loop continue only between two steps, so steps are short. */
const STEP_MS = 1;
const GOSSIP_EVERY_MS = 500;
const REQUEST_TIMEOUT_MS = 120_000;
const COMMIT_MS = 1;

export class Violation extends Error {}

export interface Layout {
  /** A letter for the machine of each drive. */
  readonly drives: string;
  readonly namesQuorum: "majority" | "write-quorum";
}

export interface SiteOptions extends Layout, Pick<SimSettings, "backlogSizes"> {
  /** With a master key, uploads take another path, also in buckets without encryption. */
  readonly hasMasterKey: boolean;
}

/** A cluster and the single node that it is compared with, on one simulated clock. */
export class Site {
  readonly cluster: SimCluster;
  readonly reference: Host;
  readonly clock: SimClock;
  readonly random: Random;
  readonly hasMasterKey: boolean;
  /** While false, a 503 is a violation. */
  hasFault = false;
  private readonly single: SimCluster;
  private readonly endpoints = new WeakMap<NodeRun, Endpoint>();
  private readonly lastCommitMs = new Map<Host, number>();

  constructor(seed: number, options: SiteOptions) {
    const settings = settingsOf(options);
    this.cluster = new SimCluster({ seed, nodes: options.drives.length, settings });
    const { time } = this.cluster;
    this.single = new SimCluster({ seed, nodes: 1, time, settings: { ...settings, replication: 1 } });
    this.reference = this.single.hosts[0] as Host;
    this.clock = new SimClock(time, 0);
    this.random = this.cluster.stream("clients");
    this.hasMasterKey = options.hasMasterKey;
    this.cluster.say(JSON.stringify(options));
    for (const each of [this.cluster, this.single]) {
      each.onReady = (run) => this.endpoints.set(run, new Endpoint(run));
      for (const host of each.hosts) host.wallOffsetMs = 0;
    }
    for (const host of this.cluster.hosts) this.setCommitTime(host);
  }

  /** The nodes of the cluster that take connections. They need not be ready. */
  get listening(): Host[] {
    return this.cluster.hosts.filter(({ run }) => run && this.endpoints.has(run));
  }

  get voters(): Host[] {
    return this.listening.filter(({ run }) => !run?.status.replicator.isLearner);
  }

  get learners(): Host[] {
    return this.listening.filter(({ run }) => run?.status.replicator.isLearner);
  }

  /** Starts all nodes, and lets the simulated time pass until the work has ended. */
  async run(work: () => Promise<void>): Promise<void> {
    const { cluster } = this;
    this.single.start(this.reference);
    for (const host of cluster.hosts) cluster.start(host);
    const working = work();
    let hasEnded = false;
    void Promise.allSettled([working]).then(() => {
      hasEnded = true;
    });
    while (!hasEnded) {
      if (cluster.time.nowMs % GOSSIP_EVERY_MS === 0) await cluster.pass(STEP_MS);
      else await cluster.time.runUntil(cluster.time.nowMs + STEP_MS);
    }
    return working;
  }

  send({ run, uuid }: Host, request: Request): Promise<Answered> {
    const endpoint = run && this.endpoints.get(run);
    if (!endpoint) throw new Error(`${uuid} does not run`);
    return new Promise((resolve, reject) => {
      const fail = (why: unknown) => reject(new Violation(`${request.method} ${request.path} through ${uuid}: ${why}`));
      const cancel = this.clock.timer(REQUEST_TIMEOUT_MS, () => fail("no answer"));
      endpoint.send(request).then(resolve, fail).finally(cancel);
    });
  }

  /** Resolves as soon as the node takes connections. */
  async restart(host: Host): Promise<void> {
    this.cluster.start(host);
    const isListening = await this.until(() => this.listening.includes(host), REQUEST_TIMEOUT_MS);
    if (!isListening) throw new Violation(`${host.uuid} does not start`);
  }

  /** Sets how long a metadata transaction takes. Meanwhile, the node has received rows that it has not stored. */
  setCommitTime(host: Host, commitMs = COMMIT_MS): void {
    host.directoryTrouble = () => {
      this.lastCommitMs.set(host, this.clock.nowMs());
      return commitMs > 0 ? host.run?.clock.sleep(commitMs) : undefined;
    };
  }

  /** Whether the node has begun a metadata transaction after this time. */
  hasCommittedSince(host: Host, sinceMs: number): boolean {
    return (this.lastCommitMs.get(host) ?? 0) > sinceMs;
  }

  /** Resolves with whether the condition came true in time. */
  async until(isMet: () => boolean, timeoutMs: number): Promise<boolean> {
    const deadlineMs = this.clock.nowMs() + timeoutMs;
    while (!isMet() && this.clock.nowMs() < deadlineMs) await this.clock.sleep(STEP_MS);
    return isMet();
  }

  note(event: Event): void {
    this.cluster.count(event);
  }

  countOf(event: Event): number {
    return this.cluster.events.get(event) ?? 0;
  }

  chance(probability: number): boolean {
    return this.random.next() < probability;
  }

  pick<T>(choices: readonly T[]): T {
    return choices[Math.floor(this.random.next() * choices.length)] as T;
  }
}

export function hasBacklog({ run }: Host): boolean {
  return run?.parts.metastore.backlog.isInProgress ?? false;
}

function settingsOf({ drives, namesQuorum, hasMasterKey, backlogSizes }: SiteOptions): SimSettings {
  const zoneOf = (uuid: string) => drives.charAt(Number(uuid.slice(1)));
  return {
    replication: 3,
    maxReplication: undefined,
    writeQuorum: 2,
    repairGraceMs: 600_000,
    trimGraceMs: 600_000,
    writeable: true,
    filesKeepMs: 86_400_000,
    usesTable: false,
    zoneOf,
    machineOf: zoneOf,
    segments: { segmentBlobMaxBytes: 4_096 },
    ...(backlogSizes && { backlogSizes }),
    variables: {
      CASK_NAMES_QUORUM: namesQuorum,
      CASK_ACCESS_KEYS: `${BOSS.name}:${BOSS.secret}:admin`,
      ...(hasMasterKey && { CASK_ENCRYPTION_KEYS: keyOf("master") }),
      CASK_RECONCILE_INTERVAL: 600,
      CASK_AAE_INTERVAL: 600,
    },
  };
}
