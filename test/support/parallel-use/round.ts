import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { CreateBucketCommand, PutBucketVersioningCommand } from "@aws-sdk/client-s3";
import { Fleet } from "../machines/fleet.ts";
import type { Machine } from "../machines/machine.ts";
import { backUp } from "./backups.ts";
import { readBlob } from "./blobs.ts";
import { Choices } from "./choices.ts";
import { Client, type Workspace } from "./client.ts";
import { ContentPool } from "./content.ts";
import { expectCleanLogs, expectCleanMetrics, expectIntactReplicas, expectNoServerErrors } from "./damage.ts";
import { get } from "./downloads.ts";
import { pollAfterDownloads } from "./kept-connections.ts";
import { useLargeObject } from "./large-objects.ts";
import { MIX, type Operation } from "./mix.ts";
import { listVersionIds, needsRestore, readVersion } from "./read-back.ts";
import { Recorder } from "./recorder.ts";
import { restartUnderDownloads } from "./rolling-restart.ts";
import { limitMachines, type Scarcity } from "./scarcity.ts";
import { addMachines, startMachines, stopMachines, type Topology } from "./servers.ts";
import { SharedObject, sharedObjects, UNVERSIONED, VERSIONED } from "./shared-object.ts";
import { largeSizesOf } from "./sizes.ts";
import type { Outcome, Tally } from "./tally.ts";
import { put } from "./uploads.ts";

const CLIENT_COUNT = 20;
const SLOW_CLIENT_COUNT = 10;
const POLL_MS = 250;
const ALONE_ATTEMPTS_MAX = 20;

/** By then there are old versions to save, and most of the traffic is still to come. */
const BACKUP_AFTER_OPERATIONS = 500;

export interface RoundOptions {
  readonly seed: number;
  readonly topology: Topology;
  /** The traffic ends after this many operations, or after `seconds`. */
  readonly operations: number;
  readonly seconds?: number;
  /** A built checkout. */
  readonly built?: string;
  /** Names of operations to leave out. */
  readonly without?: readonly string[];
  /** Adds slow clients, limits the links of the machines, or gives each half a core. */
  readonly slow?: readonly Scarcity[];
}

export interface RoundResult {
  /** Those of the mix, without skipped ones. */
  readonly operations: number;
  readonly trafficSeconds: number;
  /** The violations, and the place of the logs and drives. Null if there was no violation. */
  readonly failure: string | null;
}

/** One seed: parallel traffic on new drives, a restart, a read of everything that was acknowledged, and a rolling restart. */
export class Round {
  private readonly options: RoundOptions;
  private readonly fleet: Fleet;
  private readonly tally: Tally;
  private readonly recorder: Recorder;
  private readonly workspace: Workspace;
  private readonly largeObject: SharedObject;
  private readonly clients: readonly Client[];
  /** They join the traffic, but would take too long for large objects and for reading everything back. */
  private readonly slowClients: readonly Client[];
  private readonly removeLimits: () => void;
  private operationCount = 0;
  private trafficSeconds = 0;
  private trafficEndMs = 0;

  constructor(options: RoundOptions, tally: Tally) {
    const { seed, topology, built, slow = [] } = options;
    const hasMasterKey = seed % 2 === 0;
    const choices = new Choices(seed);
    const objects = sharedObjects(hasMasterKey);
    this.options = options;
    this.tally = tally;
    this.recorder = new Recorder(tally);
    this.fleet = new Fleet(built);
    addMachines(this.fleet, topology, hasMasterKey);
    this.removeLimits = limitMachines(this.fleet, slow);
    this.workspace = {
      pool: new ContentPool(seed),
      objects,
      abandoned: new SharedObject(VERSIONED, "abandoned", choices.pick(objects).encryption),
      blobs: [],
      tagValues: new Set(),
      archivesInProgress: 0,
    };
    this.largeObject = new SharedObject(VERSIONED, "large", choices.pick(objects).encryption);
    const clientsOf = (length: number, isSlow: boolean) =>
      Array.from({ length }, (_, i) => {
        const machine = this.fleet.machines[i % this.fleet.machines.length] as Machine;
        return new Client(this.workspace, machine, new Choices(choices.below(2 ** 32)), isSlow);
      });
    this.clients = clientsOf(CLIENT_COUNT, false);
    this.slowClients = clientsOf(slow.includes("clients") ? SLOW_CLIENT_COUNT : 0, true);
  }

  async run(): Promise<RoundResult> {
    const { fleet, recorder } = this;
    await recorder.step("start", () => startMachines(fleet));
    await recorder.step("create buckets", () => this.createBuckets());
    await recorder.step("traffic", () => expectNoServerErrors(fleet, () => this.runTraffic()));
    await recorder.step("metrics", () => expectCleanMetrics(fleet));
    this.closeConnections();
    await recorder.step("stop", () => stopMachines(fleet));
    await recorder.step("replicas", () => expectIntactReplicas(fleet));
    await recorder.step("restart", () => startMachines(fleet));
    await recorder.step("read back", () => expectNoServerErrors(fleet, () => this.readBack()));
    await recorder.step("metrics after the restart", () => expectCleanMetrics(fleet));
    await this.runIfIncluded("rolling-restart", () => restartUnderDownloads(fleet, this.clients));
    await recorder.step("logs", async () => expectCleanLogs(fleet));
    return {
      operations: this.operationCount,
      trafficSeconds: this.trafficSeconds,
      failure: await this.finish().finally(this.removeLimits),
    };
  }

  private get firstClient(): Client {
    return this.clients[0] as Client;
  }

  private get hasTraffic(): boolean {
    if (this.recorder.hasViolation) return false;
    return this.operationCount < this.options.operations && performance.now() < this.trafficEndMs;
  }

  private includes(operation: string): boolean {
    return !this.options.without?.includes(operation);
  }

  private async runIfIncluded(operation: string, work: () => Promise<Outcome>): Promise<void> {
    if (this.includes(operation)) await this.recorder.operation(operation, "all clients", work);
  }

  private async createBuckets(): Promise<void> {
    const { s3 } = this.firstClient;
    for (const Bucket of [UNVERSIONED, VERSIONED]) await s3.send(new CreateBucketCommand({ Bucket }));
    await s3.send(
      new PutBucketVersioningCommand({ Bucket: VERSIONED, VersioningConfiguration: { Status: "Enabled" } }),
    );
  }

  private async runTraffic(): Promise<void> {
    const begunMs = performance.now();
    this.trafficEndMs = begunMs + 1_000 * (this.options.seconds ?? Number.POSITIVE_INFINITY);
    const included = MIX.filter(({ name }) => this.includes(name));
    const weighted = included.flatMap((operation) => Array<Operation>(operation.weight).fill(operation));
    await Promise.all([
      ...[...this.clients, ...this.slowClients].map((client) => this.runClient(client, weighted)),
      this.runLongOperations(),
      this.runIfIncluded("poll-after-download", () => pollAfterDownloads(this.clients)),
      this.recorder.step("logs", () => this.watchLogs()),
    ]);
    this.trafficSeconds = (performance.now() - begunMs) / 1_000;
    for (const operation of included) await this.retryAlone(operation);
  }

  /**
   * In a short round, a rare operation may never be chosen, or lose every race. It then runs without rivals, so that only
   * a fault of the server can keep it from succeeding.
   */
  private async retryAlone({ name, run, appliesTo = () => true }: Operation): Promise<void> {
    const { recorder, firstClient: client } = this;
    for (let attempt = 0; attempt < ALONE_ATTEMPTS_MAX && !recorder.hasViolation; attempt++) {
      if (this.tally.neverSucceeded([name]).length === 0) return;
      const object = client.choices.pick(this.workspace.objects.filter(appliesTo));
      await recorder.operation("put", object.name, () => put(client, object));
      await recorder.operation(name, `${object.name}, alone`, () => run(client, object));
    }
  }

  private async runClient(client: Client, operations: readonly Operation[]): Promise<void> {
    while (this.hasTraffic) {
      const { name, run, appliesTo = () => true } = client.choices.pick(operations);
      const object = client.choices.pick(this.workspace.objects.filter(appliesTo));
      const subject = `${object.name} through ${client.machine.host}${client.isSlow ? ", slowly" : ""}`;
      const outcome = await this.recorder.operation(name, subject, () => run(client, object));
      if (outcome === "skipped") await sleep(0);
      else this.operationCount++;
    }
  }

  private async runLongOperations(): Promise<void> {
    const { recorder, clients, largeObject } = this;
    while (this.hasTraffic && this.operationCount < BACKUP_AFTER_OPERATIONS) await sleep(POLL_MS);
    if (this.includes("backup")) {
      const folder = join(this.fleet.folder, "backup");
      await recorder.operation("backup", folder, () => backUp(this.firstClient, folder));
    }
    if (!this.includes("large-object")) return;
    for (const size of largeSizesOf(this.options.seed)) {
      await recorder.operation("large-object", `${size} bytes`, () => useLargeObject(clients, largeObject, size));
    }
  }

  private async watchLogs(): Promise<void> {
    while (this.hasTraffic) {
      await sleep(POLL_MS);
      expectCleanLogs(this.fleet);
    }
  }

  private async readBack(): Promise<void> {
    const { objects, abandoned, blobs } = this.workspace;
    // All clients ask for the same object at once, while no cache has it.
    for (const object of objects) {
      await Promise.all(this.clients.map((client) => this.reread(object.name, () => get(client, object))));
    }
    await Promise.all([
      ...[...objects, abandoned, this.largeObject].map((object) => this.readVersions(object)),
      distribute(blobs, this.clients, (client, blob) => this.reread(blob.hash, () => readBlob(client, blob))),
    ]);
  }

  private async readVersions(object: SharedObject): Promise<void> {
    const expectVersions = object.judge.beginListing();
    const ids = await listVersionIds(this.firstClient, object);
    const readers = this.clients.slice(0, needsRestore(object) ? 1 : 3);
    const labels: string[] = [];
    await distribute(ids, readers, (client, id) =>
      this.reread(`${object.name}, version ${id}`, async () => {
        labels.push(await readVersion(client, object, id));
        return "ok";
      }),
    );
    if (!this.recorder.hasViolation) expectVersions(labels);
  }

  private reread(subject: string, read: () => Promise<Outcome>): Promise<Outcome> {
    return this.recorder.operation("read-after-restart", subject, read);
  }

  private closeConnections(): void {
    for (const client of [...this.clients, ...this.slowClients]) client.closeConnections();
  }

  private async finish(): Promise<string | null> {
    const { fleet, recorder } = this;
    const report = [...recorder.violations, `seed ${this.options.seed}; logs and drives: ${fleet.folder}`].join("\n");
    this.closeConnections();
    if (!recorder.hasViolation) {
      await fleet.remove();
      return null;
    }
    await fleet.kill();
    writeFileSync(join(fleet.folder, "report.txt"), `${report}\n`);
    writeFileSync(join(fleet.folder, "operations.log"), `${recorder.journal.join("\n")}\n`);
    return report;
  }
}

/** Gives each item to the next client that is free. */
async function distribute<T>(
  items: readonly T[],
  clients: readonly Client[],
  work: (client: Client, item: T) => Promise<unknown>,
): Promise<void> {
  const queue = items.values();
  const drain = async (client: Client) => {
    for (const item of queue) await work(client, item);
  };
  await Promise.all(clients.map(drain));
}
