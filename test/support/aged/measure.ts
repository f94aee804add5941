import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { messageOf } from "../../../src/core/errors.ts";
import type { Variables } from "../machines/machine.ts";
import { until } from "../processes/processes.ts";
import { smallBucketAt } from "./generator.ts";
import { HTTP_PROBES } from "./http-probes.ts";
import { BACKGROUND_JOBS, follow, LONG_REQUESTS, runInBackground, upload } from "./jobs.ts";
import type { Reading } from "./meter.ts";
import { http, type Probe } from "./probe.ts";
import { S3_PROBES } from "./s3-probes.ts";
import type { AgedServer } from "./server.ts";

export const PROBES = [...S3_PROBES, ...HTTP_PROBES];

const SETTINGS = { CASK_MEMORY: "1GiB", CASK_ENCRYPTION_KEYS: Buffer.alloc(32, "aged store").toString("base64") };

/** A server is idle if it reads fewer pages than this within QUIET_MS. */
const QUIET_PAGE_COUNT = 5;
const QUIET_MS = 200;

/** A job must stop so soon after its client has left. */
const STOP_TIMEOUT_MS = 15_000;

/**
 * Once after each start, a node loads the modules of its HTTP API and of archives, and derives the key that seals access
 * keys. Each takes one long step, also in an empty store.
 */
export const FIRST_USES = "first uses of modules and keys";
const FIRST_USE_CALLS = [
  http("POST /keys/", { body: { name: "first", right: "read", buckets: [smallBucketAt(0)] } }),
  http("POST /keys/remove/", { body: { name: "first" } }),
  http(`GET /files/${smallBucketAt(0)}/?archive`),
];

/** The readings of one store. */
export class Measurement {
  /** One reading for each round. */
  readonly requests = new Map<string, Reading[]>();
  readonly jobs = new Map<string, Reading>();
  /** Requests that got an unexpected answer, and jobs that did not stop. */
  readonly failures = new Set<string>();
  onJob: (name: string, reading: Reading, elapsedMs: number) => void = () => undefined;
  private readonly server: AgedServer;
  private readonly env: Variables;
  /** What the probes fill in. */
  private readonly values: Record<string, string> = {};

  constructor(server: AgedServer, env: Variables = {}) {
    this.server = server;
    this.env = { ...SETTINGS, ...env };
  }

  /** Sends each request to all servers in turn, because even CPU time varies with the load of the machine. */
  static async runRequests(measurements: readonly Measurement[], roundCount: number, probes = PROBES): Promise<void> {
    const recent = new Date().toISOString();
    for (let round = 0; round < roundCount; round++) {
      for (const { values } of measurements) Object.assign(values, { recent, round: String(round) });
      for (const [index, probe] of probes.entries()) {
        const name = `${probe.api} ${probe.line} (probe ${index})`;
        for (const measurement of measurements) await measurement.request(name, probe);
      }
    }
  }

  /** Leaves the workers paused. */
  async start(durationMs: number): Promise<void> {
    await this.job("the first start", () => this.server.start(this.env));
    await this.job("all workers after the start", () => sleep(durationMs));
    await this.warmUp();
    await this.job("pausing the workers", () => this.server.pauseWorkers());
  }

  /** Runs each job for up to `durationMs`, and ends the server. */
  async runJobs(durationMs: number): Promise<void> {
    const { server } = this;
    for (const call of LONG_REQUESTS) {
      await this.job(call.line, () => follow(server, call, AbortSignal.timeout(durationMs)));
      await this.expectStop(call.line);
    }
    await server.switchWorkers("resume");
    await this.job("uploads", () => upload(server, durationMs));

    await server.machine.kill();
    const withIndex = { ...this.env, CASK_INDEX: join(server.machine.folder, "index.sqlite") };
    await this.job("the start after a kill", () => server.start(withIndex));
    await this.job("filling the SQL index", () => sleep(durationMs));
    await this.warmUp();
    for (const [name, calls] of Object.entries(BACKGROUND_JOBS)) {
      await this.job(name, () => runInBackground(server, calls, durationMs));
    }
    for (const { name, state } of await server.workers()) {
      if (state === "failing") this.failures.add(`the worker "${name}" fails`);
    }
    await server.machine.kill();
  }

  /** The most that each request and each job has reached. */
  maxima(figure: keyof Reading): Map<string, number> {
    const maxima = new Map<string, number>();
    for (const [name, reading] of this.jobs) maxima.set(name, reading[figure]);
    for (const [name, rounds] of this.requests) maxima.set(name, Math.max(...rounds.map((each) => each[figure])));
    return maxima;
  }

  /** The cheapest round counts, because other work of the machine or the server can only add to a reading. */
  costOf(request: string, figure: keyof Reading): number {
    return Math.min(...(this.requests.get(request) ?? []).map((reading) => reading[figure]));
  }

  private async request(name: string, probe: Probe): Promise<void> {
    const { server, values } = this;
    const filled = (text: string) => text.replaceAll(/\{(\w+)\}/g, (_, field: string) => values[field] ?? "");
    const body = typeof probe.body === "string" ? filled(probe.body) : probe.body;
    const before = await server.read();
    try {
      const response = await server.send({ ...probe, line: filled(probe.line), body });
      Object.assign(values, probe.captures?.exec(response)?.groups);
    } catch (error) {
      this.failures.add(messageOf(error));
    }
    const reading = await server.read();
    // The idle time before the request is no part of its cost, but a stall in it must not go unnoticed.
    const stallMs = Math.max(before.stallMs, reading.stallMs);
    this.requests.set(name, [...(this.requests.get(name) ?? []), { ...reading, stallMs }]);
  }

  private warmUp(): Promise<void> {
    return this.job(FIRST_USES, async () => {
      for (const call of FIRST_USE_CALLS) await this.server.send(call);
    });
  }

  private async job(name: string, work: () => Promise<void>): Promise<void> {
    const startedMs = performance.now();
    await work().catch((error: unknown) => this.failures.add(`${name}: ${messageOf(error)}`));
    const reading = await this.server.read();
    this.jobs.set(name, reading);
    this.onJob(name, reading, performance.now() - startedMs);
  }

  private async expectStop(name: string): Promise<void> {
    const isQuiet = async () => {
      await sleep(QUIET_MS);
      return (await this.server.read()).pageCount < QUIET_PAGE_COUNT;
    };
    await until(name, isQuiet, STOP_TIMEOUT_MS).catch(() => this.failures.add(`${name} goes on without its client`));
  }
}
