import { CaskError } from "../../../../src/core/errors.ts";
import { Machines } from "../past/machines.ts";
import { Breach } from "../past/truth.ts";
import type { NamesNode } from "../protocol/names-node.ts";
import type { Host, Method } from "../protocol/world.ts";
import { type Front, openFront } from "./front.ts";
import { Ledger } from "./ledger.ts";

export const BUCKETS = ["shop", "staff"];
export const NAMES = ["logo", "pay/1"];

/** A cluster with at most one faulty node, and its judge. */
export class Site {
  readonly machines: Machines;
  readonly ledger = new Ledger();
  readonly events: string[] = [];
  faulty: Host | undefined;
  private readonly fronts = new WeakMap<NamesNode, Front>();
  private copy: Pick<Host, "uuid" | "disk"> | undefined;

  constructor(seed: number) {
    this.machines = new Machines(seed);
  }

  get healthy(): Host {
    return this.machines.pick(this.machines.hosts.filter((host) => host !== this.faulty));
  }

  note(event: string, detail = ""): void {
    this.events.push(event);
    this.machines.say(`${event} ${detail}`);
  }

  frontOf({ node }: Host): Front {
    if (!node) throw new Error("the node does not run");
    if (!this.fronts.has(node)) this.fronts.set(node, openFront(node, this.machines.world));
    return this.fronts.get(node) as Front;
  }

  ask<T>(host: Host, request: (front: Front) => Promise<T>): Promise<T | CaskError> {
    for (const each of this.machines.running) this.frontOf(each);
    return this.machines.ask(host, () => request(this.frontOf(host)));
  }

  /** Repeats an operator's request until its outcome is certain, so that the judge knows what holds. */
  async operate<T>(request: (front: Front) => Promise<T>): Promise<T | CaskError> {
    for (let attempt = 0; ; attempt++) {
      const result = await this.ask(this.healthy, request);
      if (!(result instanceof CaskError && result.retry)) return result;
      if (attempt === 5) throw new Breach(`a healthy cluster fails: ${result.message}`);
      await this.heal();
    }
  }

  async must<T>(request: (front: Front) => Promise<T>): Promise<T> {
    const result = await this.operate(request);
    if (result instanceof CaskError) throw new Breach(`the operator is refused: ${result.message}`);
    return result;
  }

  async heal(): Promise<void> {
    this.machines.say("heal");
    this.faulty = undefined;
    this.machines.world.fateOf = () => undefined;
    await this.machines.gather();
    await this.machines.world.pass(300);
  }

  /** After a new disk or an old copy, the node can ask its peers, but can't fetch their metadata until `heal`. */
  async injectFault(): Promise<void> {
    const { machines } = this;
    if (machines.hosts.length === 1) return;
    await this.heal();
    const fault = machines.pick(["new disk", this.copy ? "old copy" : "new disk", "partition"]);
    const host = fault === "old copy" ? machines.world.host(this.copy?.uuid ?? "") : machines.pick(machines.hosts);
    this.note(fault, host.uuid);
    if (fault !== "partition") machines.stop([host]);
    if (fault === "new disk") this.copy = { uuid: host.uuid, disk: host.disk };
    if (fault === "new disk" || fault === "old copy") host.disk = fault === "old copy" ? this.copy?.disk : undefined;
    const isLost = (from: string, to: string, method: Method) =>
      fault === "partition" ? [from, to].includes(host.uuid) : from === host.uuid && method === "fetch";
    machines.world.fateOf = (from, to, method) => (isLost(from, to, method) ? "lost" : undefined);
    machines.start([host]);
    this.faulty = host;
  }

  async loseAllDisks(): Promise<void> {
    this.note("all disks lost");
    this.machines.stop(this.machines.hosts);
    for (const host of this.machines.hosts) host.disk = undefined;
    this.copy = undefined;
    for (const bucket of BUCKETS) this.ledger.deleteBucket(bucket);
    this.ledger.principals.clear();
    await this.heal();
  }
}
