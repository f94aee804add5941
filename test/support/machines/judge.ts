import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { NodeStatus } from "../../../src/api/schemas/status.ts";
import { messageOf } from "../../../src/core/errors.ts";
import type { Fleet } from "./fleet.ts";
import { BUCKET, Ledger, type Violation } from "./ledger.ts";
import type { Answer, Machine } from "./machine.ts";

const STORED_KEY = { name: "shop", secret: "secret-of-the-shop-123456" };
const FIRST_OBJECTS = 40;
const READERS = 4;
const POLL_MS = 700;

/** Requests may fail for this long while gossip detects a failure. Anything longer is an outage. */
const FAILOVER_MS = 15_000;
/** For starts and rebuilds on a busy host. */
const PATIENCE_MS = 90_000;

/** Resolves with what is still wrong, or with null. */
type Check = () => Promise<string | null>;

/** Checks what a cluster owes its clients and its operator. Violations go to the ledger. */
export class Judge {
  readonly ledger = new Ledger();
  private readonly fleet: Fleet;

  constructor(fleet: Fleet) {
    this.fleet = fleet;
  }

  get violations(): string[] {
    return [...this.ledger.violations].map(([violation, detail]) => `${violation}: ${detail}`);
  }

  /** Stores the first objects and an access key. */
  async fill(): Promise<void> {
    for (let i = 0; i < FIRST_OBJECTS; i++) {
      await this.waitFor("an upload", async () => unless(200, "PUT", await this.ledger.put(this.inTurn(i))));
    }
    const file = join(this.fleet.folder, "stored-key");
    writeFileSync(file, STORED_KEY.secret);
    const { code, output } = await this.inTurn(0).cask("key", "add", STORED_KEY.name, "docs", "--secret-from", file);
    if (code !== 0) throw new Error(`cask key add failed: ${output}`);
  }

  /** Rejects if the check does not pass in time. */
  async waitFor(what: string, check: Check): Promise<void> {
    const problem = await lastingProblem(check, PATIENCE_MS);
    if (problem) throw new Error(`gave up waiting for ${what}: ${problem}`);
  }

  /** Waits as `cask wait` does. */
  recovery(machine: Machine): Promise<void> {
    return this.waitFor(`"cask wait" on ${machine.host}`, () => whyWait(machine));
  }

  /** Waits until both `cask wait` and the maintenance probe let the machine stop. */
  goAhead(machine: Machine): Promise<void> {
    const check = async () => (await whyWait(machine)) ?? (await whyNoMaintenance(machine));
    return this.waitFor(`the go-ahead to stop ${machine.host}`, check);
  }

  /** Every machine is ready, and knows one live node for each drive of the fleet, and no other. Rejects otherwise. */
  async expectMembers(): Promise<void> {
    const expected = this.fleet.machines.flatMap(({ host, drives }) => drives.map(() => `${host} alive`)).sort();
    const ofMachine = async (machine: Machine) => {
      const { members } = await machine.api<NodeStatus>("/status/");
      const all = [{ base_url: machine.url(), state: "alive" }, ...members];
      const found = all.map(({ base_url, state }) => `${new URL(base_url).hostname} ${state}`).sort();
      if (found.join() !== expected.join()) return `expected ${expected.length} live nodes, found ${found.join(", ")}`;
      return unless(200, "the readiness probe", await machine.probe("/minio/health/ready"));
    };
    const problem = await lastingProblem(() => firstProblem(this.fleet.machines, ofMachine), PATIENCE_MS);
    if (!problem) return;
    this.ledger.report("wrong members", problem);
    throw new Error("the cluster did not form");
  }

  /** Each running machine serves every kind of request, and all objects are readable. */
  async expectService(): Promise<void> {
    const { ledger, fleet } = this;
    const ofMachine = async (machine: Machine) =>
      unless(200, "an upload", await ledger.put(machine)) ??
      unless(200, "a conditional write", await ledger.putIfAbsent(machine)) ??
      unless(404, "a missing object", await machine.s3({ method: "GET", path: ledger.newPath() })) ??
      unless(200, "a list with the stored access key", await machine.s3({ method: "GET", path: BUCKET }, STORED_KEY));
    const problem = await lastingProblem(() => firstProblem(fleet.running, ofMachine), FAILOVER_MS);
    if (problem) ledger.report("outage", problem);
    else await this.expectObjects("outage");
  }

  /** An unreadable object is an outage while a member is down, and a loss otherwise. */
  async expectObjects(violation: Violation = "loss"): Promise<void> {
    const unread = new Set(this.ledger.acknowledged.keys());
    const count = unread.size;
    let turn = 0;
    const problem = await lastingProblem(async () => {
      const queue = [...unread].values();
      let example: string | null = null;
      const read = async () => {
        for (const path of queue) {
          const failure = unless(200, path, await this.ledger.get(this.inTurn(turn++), path));
          if (failure) example = failure;
          else unread.delete(path);
        }
      };
      await Promise.all(Array.from({ length: READERS }, read));
      return example && `${unread.size} of ${count} objects are unreadable; ${example}`;
    }, FAILOVER_MS);
    if (problem) this.ledger.report(violation, problem);
  }

  private inTurn(turn: number): Machine {
    const { running } = this.fleet;
    return running[turn % running.length] as Machine;
  }
}

/** Null if `cask wait` would end now. */
export async function whyWait(machine: Machine): Promise<string | null> {
  return (await machine.status()).recovering?.join("; ") || null;
}

/** Null if the maintenance probe lets the machine stop. */
export async function whyNoMaintenance(machine: Machine): Promise<string | null> {
  return unless(200, "the maintenance probe", await machine.probe("/minio/health/cluster?maintenance=true"));
}

/** Repeats a check until it passes. Returns its problem if even an attempt that began after the timeout fails. */
export async function lastingProblem(check: Check, timeoutMs: number): Promise<string | null> {
  for (const endMs = performance.now() + timeoutMs; ; await sleep(POLL_MS)) {
    const isLast = performance.now() > endMs;
    const problem = await check().catch(messageOf);
    if (problem === null || isLast) return problem;
  }
}

/** Describes an answer unless it has the expected status. */
export function unless(expected: number, what: string, { status, body }: Answer): string | null {
  if (status === expected) return null;
  return `${what} got ${status} ${/<Message>(.*)<\/Message>/s.exec(body)?.[1] ?? body.trim().slice(0, 300)}`;
}

async function firstProblem(machines: readonly Machine[], check: (machine: Machine) => Promise<string | null>) {
  for (const machine of machines) {
    const problem = await check(machine);
    if (problem) return `${machine.host}: ${problem}`;
  }
  return null;
}
