/**
 * Checks one invariant, to which there are no exceptions: nobody reads or destroys what every serial order would refuse them.
 *
 * One client sends a request. At a seeded moment during it, another client begins one or several, each of which it repeats
 * after 503. In a run with crashes, the node of the first request dies after a seeded one of its transactions, and returns
 * when the other client has finished. In some other races, that node's links stall at such a moment, and the second client
 * begins then. The first request can so be overtaken by several others, and still be acknowledged.
 */

import { isUnavailable } from "../lagging/judge.ts";
import { type Site, Violation } from "../lagging/site.ts";
import type { Host } from "../sim-cluster.ts";
import { type Access, breachesOf, joined } from "./access.ts";
import { Client } from "./client.ts";
import type { Event } from "./events.ts";
import type { Fixture } from "./fixture.ts";
import type { Pair } from "./pairs.ts";
import type { Stage } from "./stages.ts";
import type { ClientOperation, State } from "./subject.ts";
import { Trial } from "./trial.ts";
import { pauseWorker } from "./workers.ts";

/** Longer than the fence of a crashed node lasts. */
const INSIST_MS = 45_000;
const RETRY_MS = 1_000;
const SETTLE_MS = 2_000;
const RETURN_MS = 30_000;
const STALLING_SHARE = 1 / 3;
/** The longer stall outlasts a lease, so that the other nodes go on without the stalled one. */
const STALLS_MS = [800, 2_800];

export interface Script {
  readonly pair: Pair;
  readonly state: State;
  readonly first: ClientOperation;
  /** The requests of the second client, in their order. */
  readonly others: readonly ClientOperation[];
}

/** How many of the other requests come before the first one, or "never". */
type Position = number | "never";

/** Whether a request has succeeded. Undefined: no answer shows that. */
type Success = boolean | undefined;

interface Outcome {
  /** Of the first request, and then of the others. */
  readonly successes: readonly Success[];
  readonly access: Access;
}

interface Timing {
  readonly offsetMs: number;
  /** The node crashes when this transaction is durable. */
  readonly crashAfterCount?: number | undefined;
  readonly stall?: Stall | undefined;
}

interface Stall {
  /** It begins with the commit of this transaction. */
  readonly afterCount: number;
  readonly durationMs: number;
}

export class AccessJudge {
  private readonly site: Site;
  private readonly script: Script;
  private readonly newBucketName: () => string;
  private readonly serialOutcomes = new Map<Position, Outcome>();
  private lastBody = "";

  constructor(site: Site, script: Script, newBucketName: () => string) {
    this.site = site;
    this.script = script;
    this.newBucketName = newBucketName;
  }

  /** Resolves with a report for each race that has breached the invariant. */
  async judge(stage: Stage, racesCount: number, withCrashes: boolean): Promise<string[]> {
    const { site, script } = this;
    const name = `${script.first.name} beside ${script.others.map((each) => each.name).join(", ")} in ${script.state.name}`;
    site.cluster.say(`== access: ${name} on ${stage.description}`);
    for (const position of [...this.positionsUpTo(script.others.length), "never" as const]) {
      this.serialOutcomes.set(position, await this.runInTurn(position));
    }
    const { durationMs, transactionsCount } = await this.measureFirst(stage);
    const reports: string[] = [];
    for (let race = 0; race < racesCount; race++) {
      // The last transactions have the effect, so each of them gets its turn before any earlier one.
      const afterCount = transactionsCount - (race % Math.max(1, transactionsCount));
      const stalls = !withCrashes && site.chance(STALLING_SHARE);
      const timing = {
        offsetMs: site.random.next() * durationMs,
        crashAfterCount: withCrashes ? afterCount : undefined,
        stall: stalls ? { afterCount, durationMs: site.pick(STALLS_MS) } : undefined,
      };
      const { bucket, breaches } = await this.race(stage, timing);
      if (breaches.length > 0)
        reports.push(`${name}, as in ${bucket} with ${JSON.stringify(timing)}: ${breaches.join(", ")}`);
    }
    return reports;
  }

  private async measureFirst(stage: Stage) {
    const { clock } = this.site;
    const fixture = await this.prepare(stage.builder);
    const restoreSpeed = stage.slowDown();
    let transactionsCount = 0;
    const stopCounting = afterEachTransaction(this.site, stage.hosts.a, () => transactionsCount++);
    const begunMs = clock.nowMs();
    await this.send(stage.hosts.a, this.script.first, fixture, "a");
    stopCounting();
    restoreSpeed();
    return { durationMs: clock.nowMs() - begunMs, transactionsCount };
  }

  private async race(stage: Stage, { offsetMs, crashAfterCount, stall }: Timing) {
    const { site, script } = this;
    const fixture = await this.prepare(stage.builder);
    const restoreSpeed = stage.slowDown();
    let hasFirstEnded = false;
    const stalling = stall && this.stall(stage.hosts.a, stall);
    const first = this.sendFirst(stage.hosts.a, fixture, crashAfterCount).finally(() => {
      hasFirstEnded = true;
    });
    await Promise.race([first, stalling?.begun ?? site.clock.sleep(offsetMs)]);
    const others: Success[] = [];
    let overlappingCount = 0;
    for (const operation of script.others) {
      if (!hasFirstEnded) overlappingCount++;
      // The changes of two nodes may reach a third one in either order.
      const host = others.length === 0 ? stage.hosts.b : site.pick([stage.hosts.b, ...stage.bystanders]);
      others.push(await this.insist(stage, host, operation, fixture));
    }
    const successes = [await first, ...others];
    await stalling?.end();
    restoreSpeed();
    const readings = stage.hosts.a.run ? [] : await this.bringBack(stage.hosts.a, fixture);
    await site.clock.sleep(SETTLE_MS);
    const actual = joined(
      ...readings,
      await this.tryAccess([stage.hosts.a, stage.hosts.b, ...stage.bystanders], fixture),
    );

    // A request without an answer may take effect at any later time. But a change of the ACL is meant for the content that
    // the object had, and must not reach what was stored after its request had failed.
    const isOpen = successes[0] === undefined;
    const mayBeLate = isOpen && !script.first.name.startsWith("PutObjectAcl");
    const positions: Position[] = this.positionsUpTo(mayBeLate ? script.others.length : overlappingCount);
    const inTime = [...positions, ...(isOpen ? ["never" as const] : [])].map(
      (each) => this.serialOutcomes.get(each) as Outcome,
    );
    const fitting = inTime.filter((serial) =>
      successes.every((each, i) => each === undefined || each === serial.successes[i]),
    );
    const possible = (fitting.length > 0 ? fitting : inTime).map(({ access }) => access);
    const all = [...this.serialOutcomes.values()].map(({ access }) => access);
    this.note("access judged");
    if (actual.refused.size > 0 && actual.granted.size > 0) this.note("access partly refused");
    return { bucket: fixture.bucket, breaches: breachesOf(actual, possible, all) };
  }

  private async sendFirst(host: Host, fixture: Fixture, crashAfterCount: number | undefined): Promise<Success> {
    const crashed = Promise.withResolvers<undefined>();
    let count = 0;
    const stopCounting = afterEachTransaction(this.site, host, () => {
      if (++count !== crashAfterCount) return;
      this.site.cluster.kill(host, `after transaction ${count}`, Number.POSITIVE_INFINITY);
      this.note("crash during a request");
      crashed.resolve(undefined);
    });
    const answering = this.send(host, this.script.first, fixture, "a");
    answering.catch(() => undefined); // A crashed node never answers.
    return Promise.race([answering, crashed.promise]).finally(stopCounting);
  }

  /** Whatever the node sends or is sent during the stall arrives at its end. */
  private stall(host: Host, { afterCount, durationMs }: Stall) {
    const { clock, cluster } = this.site;
    const { promise: begun, resolve } = Promise.withResolvers<void>();
    const usual = cluster.network.latencyMs;
    let endMs = 0;
    const leftMs = () => Math.max(0, endMs - clock.nowMs());
    cluster.network.latencyMs = (from, to) => usual(from, to) + ([from, to].includes(host.url) ? leftMs() : 0);
    let count = 0;
    // A peer's fetch may be waiting for this very transaction, so a stall after it would come too late.
    const stopCounting = justBeforeEachCommit(host, () => {
      if (++count !== afterCount) return;
      endMs = clock.nowMs() + durationMs;
      this.note("stall during a request");
      resolve();
    });
    const end = async () => {
      stopCounting();
      await clock.sleep(leftMs());
      cluster.network.latencyMs = usual;
    };
    return { begun, end };
  }

  /** An attempt that got 503 may have taken effect, and the next one may then fail because of it. */
  private async insist({ hosts }: Stage, host: Host, operation: ClientOperation, fixture: Fixture): Promise<Success> {
    const { clock } = this.site;
    const endMs = clock.nowMs() + INSIST_MS;
    for (let attempt = 1; clock.nowMs() < endMs; attempt++) {
      const success = await this.send(host, operation, fixture, "b");
      if (success !== undefined) return success || attempt === 1 ? success : undefined;
      await clock.sleep(RETRY_MS);
    }
    // Only the crashed node knows whether it has completed the upload, so nobody may abort that, or delete its bucket.
    if (!hosts.a.run && this.lastBody.includes(`the upload may have been completed at http://${hosts.a.uuid}`))
      return undefined;
    throw new Violation(`${operation.name} in ${fixture.bucket} gets only 503 through ${host.uuid}`);
  }

  private async send(host: Host, operation: ClientOperation, fixture: Fixture, side: "a" | "b"): Promise<Success> {
    const answer = await this.site.send(host, operation.request(fixture, side));
    this.lastBody = answer.body;
    const summary = `${operation.name} in ${fixture.bucket} through ${host.uuid}: ${answer.status} ${answer.code}`;
    this.site.cluster.say(isUnavailable(answer) ? `${summary} ${answer.body}` : summary);
    if (answer.status === 500) throw new Violation(`${summary} ${answer.body}`);
    return isUnavailable(answer) ? undefined : answer.status < 400;
  }

  /** Clients read through all nodes from the first moment, when these have not exchanged their rows yet. */
  private async bringBack(host: Host, fixture: Fixture): Promise<Access[]> {
    const { site } = this;
    await site.restart(host);
    pauseWorker(host, "lifecycle");
    const readings = await Promise.all(
      site.listening.map((each) => this.script.pair.subject.tryReading(new Client(site, each), fixture)),
    );
    const isBack = await site.until(() => host.run?.status.replicator.provides("localSettings") === true, RETURN_MS);
    if (!isBack) throw new Violation(`${host.uuid} does not catch up`);
    return readings;
  }

  private async runInTurn(position: Position): Promise<Outcome> {
    const { site, script } = this;
    const fixture = await this.prepare(site.reference);
    const perform = async (operation: ClientOperation, side: "a" | "b") => {
      await site.clock.sleep(1); // no two changes have the same time
      return this.send(site.reference, operation, fixture, side);
    };
    let first: Success;
    const others: Success[] = [];
    for (let index = 0; index <= script.others.length; index++) {
      if (index === position) first = await perform(script.first, "a");
      const operation = script.others[index];
      if (operation) others.push(await perform(operation, "b"));
    }
    return { successes: [first, ...others], access: await this.tryAccess([site.reference], fixture) };
  }

  private async tryAccess(hosts: readonly Host[], fixture: Fixture): Promise<Access> {
    const { tryReading, tryDestroying } = this.script.pair.subject;
    const clients = [...new Set(hosts)].map((host) => new Client(this.site, host));
    const readings = await Promise.all(clients.map((client) => tryReading(client, fixture)));
    return joined(...readings, ...(tryDestroying ? [await tryDestroying(clients[0] as Client, fixture)] : []));
  }

  private async prepare(host: Host): Promise<Fixture> {
    const trial = new Trial(this.site, this.script.pair, this.newBucketName());
    await trial.prepare(host, this.script.state);
    return trial.fixture;
  }

  private positionsUpTo(last: number): number[] {
    return Array.from({ length: last + 1 }, (_, position) => position);
  }

  private note(event: Event): void {
    this.site.cluster.count(event);
  }
}

/** Calls `then` just after each metadata transaction of the node, before a peer can have its rows. Returns a function that stops it. */
function afterEachTransaction({ clock }: Site, host: Host, then: () => void): () => void {
  let isStopped = false;
  const stop = justBeforeEachCommit(host, () => clock.timer(0, () => isStopped || then()));
  return () => {
    isStopped = true;
    stop();
  };
}

function justBeforeEachCommit(host: Host, then: () => void): () => void {
  const usual = host.directoryTrouble;
  host.directoryTrouble = async (...args) => {
    await usual(...args);
    then();
  };
  return () => {
    host.directoryTrouble = usual;
  };
}
