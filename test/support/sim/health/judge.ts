import { assessHealth, type Health } from "../../../../src/api/status/health/health.ts";
import { healthCheck } from "../../../../src/api/status/health-check.ts";
import { takeConclusiveSnapshot, takeSnapshot } from "../../../../src/api/status/snapshot.ts";
import type { NodeRun } from "../node-run.ts";
import type { Host } from "../sim-cluster.ts";
import type { Clients, Upload } from "./clients.ts";
import { type Site, Violation } from "./site.ts";

/** The machines that cask has allowed to stop, and the uploads that were acknowledged before it was asked. */
export interface GoAhead {
  readonly machines: readonly (readonly Host[])[];
  readonly uploads: readonly Upload[];
}

/** Asks about health in each way that an operator can, and compares every answer with the disks. */
export class Judge {
  private readonly site: Site;
  private readonly clients: Clients;

  constructor(site: Site, clients: Clients) {
    this.site = site;
    this.clients = clients;
  }

  async dashboard(run: NodeRun): Promise<GoAhead> {
    const uploads = [...this.clients.acknowledged];
    const health = assessHealth(await takeSnapshot(run.status));
    this.checkReplicas("the dashboard", health, uploads);
    return this.checkMachines("the dashboard", health, uploads);
  }

  async status(run: NodeRun): Promise<GoAhead> {
    const uploads = [...this.clients.acknowledged];
    const health = assessHealth(await takeConclusiveSnapshot(run.status));
    this.checkReplicas("cask status", health, uploads);
    return this.checkMachines("cask status", health, uploads);
  }

  async probe(run: NodeRun): Promise<GoAhead> {
    const uploads = [...this.clients.acknowledged];
    const machine = this.site.machines.find((hosts) => hosts.some((host) => host.run === run)) as Host[];
    const { status } = await healthCheck(run.status)("uploads", true);
    this.checkStop("the probe", machine, status === 200, uploads);
    return { machines: status === 200 ? [machine] : [], uploads };
  }

  async wait(run: NodeRun): Promise<GoAhead> {
    const earlier = [...this.clients.acknowledged];
    const begunMs = run.clock.nowMs();
    for (;;) {
      const uploads = [...this.clients.acknowledged];
      const health = assessHealth(await takeConclusiveSnapshot(run.status, run.clock.nowMs() - begunMs));
      this.checkReplicas("cask wait", health, earlier);
      const goAhead = this.checkMachines("cask wait", health, uploads);
      if (health.recovering.length === 0) {
        this.site.note("wait returned");
        return goAhead;
      }
      await run.clock.sleep(1_000);
    }
  }

  /** For a cluster without faults. */
  async expectNoWarning(run: NodeRun): Promise<void> {
    const { site } = this;
    const { notices } = assessHealth(await takeSnapshot(run.status));
    const warning = notices.find(({ level }) => level !== "good");
    if (warning) throw new Violation(`${run.uuid} warns of ${warning.code} without any fault`);
    const { status, text } = await healthCheck(run.status)("uploads", false);
    if (status !== 200) throw new Violation(`the probe of ${run.uuid} answers ${status} without any fault: ${text}`);
    if (site.holdsCollectedData(site.cluster.hosts)) site.note("no warning while garbage was partly collected");
  }

  private checkReplicas(
    who: string,
    { recovering, notices, isFullyReplicated }: Health,
    uploads: readonly Upload[],
  ): void {
    const { site } = this;
    const codes = notices.map(({ code }) => code);
    site.cluster.say(`${who}: ${codes.join(", ")}; ${recovering.join("; ")}`);
    if (codes.includes("node_slow")) site.note("slow node named");
    const isClaimed = recovering.length === 0 || isFullyReplicated || codes.includes("healthy");
    const short = uploads.find(({ blob }) => site.lacksReplicas(blob));
    if (isClaimed && short) throw new Violation(`${who} reports all replicas, but ${short.name} lacks one`);
    if (isClaimed) site.note("called fully replicated");
    if (short) site.note("not called fully replicated while replicas were missing");
  }

  private checkMachines(who: string, health: Health, uploads: readonly Upload[]): GoAhead {
    const machines = this.site.machines.filter((hosts) => {
      const mayStop = health.machines.some(
        ({ nodes, may_stop }) => may_stop && hosts.some(({ uuid }) => nodes.includes(uuid)),
      );
      this.checkStop(who, hosts, mayStop, uploads);
      return mayStop;
    });
    return { machines, uploads };
  }

  private checkStop(who: string, machine: readonly Host[], mayStop: boolean, uploads: readonly Upload[]): void {
    const { site } = this;
    const lost = uploads.find(({ blob }) => site.machinesWith(blob).every((other) => other === machine));
    if (!mayStop) {
      if (lost) site.note("stop refused while it would lose data");
      if (site.hasBacklog()) site.note("stop refused during a backlog");
      return;
    }
    if (lost) throw new Violation(`${who} lets the machine of ${machine[0]?.uuid} stop, but no other has ${lost.name}`);
    site.note("stop allowed");
    if (uploads.some(({ blob }) => site.lacksReplicas(blob))) site.note("stop allowed while replicas were missing");
  }
}
