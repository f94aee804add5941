import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { SeededRandom } from "../../fakes/seeded-random.ts";
import { until } from "../../processes/processes.ts";
import type { Credentials } from "../../s3/signed-request.ts";
import { pick } from "../traffic.ts";
import { Application } from "./application.ts";
import { Host } from "./host.ts";
import { Ledger, USER_PERMISSIONS } from "./ledger.ts";
import type { Section } from "./manual.ts";
import type { Life } from "./plan.ts";
import { Requests } from "./requests.ts";
import type { Site } from "./site.ts";

export function newSecret(): string {
  return randomBytes(24).toString("hex");
}

/** The machines in production, and the routines that several procedures share. */
export class Installation {
  readonly site: Site;
  readonly life: Life;
  readonly requests: Requests;
  readonly ledger: Ledger;
  readonly application: Application;
  readonly random: SeededRandom;
  hosts: Host[] = [];
  /** The machine that has a VM snapshot, and where that is. */
  snapshot: { readonly host: Host; readonly folder: string } | undefined;
  private hostCount = 0;

  constructor(site: Site, life: Life) {
    this.site = site;
    this.life = life;
    this.random = new SeededRandom(life.seed);
    this.requests = new Requests(site.authority);
    this.ledger = new Ledger(this.requests);
    this.application = new Application(this.ledger, this.requests, () => this.hosts);
  }

  get first(): Host {
    return this.hosts[0] as Host;
  }

  anyHost(): Host {
    return pick(this.random, this.hosts);
  }

  section(place: string): Section {
    return this.site.manual.section(place);
  }

  nextHostNumber(): number {
    return ++this.hostCount;
  }

  /** Sets up a machine with empty drives and a certificate, and with a copy of the settings if there are any yet. */
  async newHost(driveCount: number): Promise<Host> {
    const host = new Host(this.site, this.nextHostNumber(), driveCount);
    await host.installCertificate();
    if (this.hosts.length > 0) host.copySettingsFrom(this.first);
    return host;
  }

  setEverywhere(changes: Readonly<Record<string, string | undefined>>): void {
    for (const host of this.hosts) host.set(changes);
  }

  /** Gives all machines the command line that names their drives. */
  writeLine(hosts: readonly Host[] = this.hosts): void {
    const urls = hosts.flatMap(({ name, drives }) => drives.map((drive) => `https://${name}/mnt/${drive}`));
    for (const host of hosts) host.set({ MINIO_VOLUMES: urls.join(" ") });
  }

  /** Sets up a server that has no peers, and that clients reach as `name`. */
  writeFolders(host: Host, name = "s3.example.com"): void {
    const isNamed = this.life.baseUrl !== "unset" && host.drives.length > 1;
    this.site.setName(name, host.address);
    host.set({
      MINIO_VOLUMES: host.drives.map((drive) => `/mnt/${drive}`).join(" "),
      CASK_BASE_URL: isNamed ? `https://${name}:9001` : undefined,
      // A server with a name takes itself for part of a cluster, and wants three replicas.
      CASK_REPLICATION: isNamed && host.drives.length === 2 ? "2" : undefined,
    });
  }

  /** Resolves when the machine reports a status. Rejects at once if its server has ended. */
  async untilStarted(host: Host): Promise<void> {
    const hasSettled = async () => !host.service.isRunning || Boolean(await this.requests.status(host));
    await until(`${host.name} has started`, hasSettled, 120_000);
    assert(host.service.isRunning, `the server of ${host.name} has ended:\n${host.service.log.slice(-1_000)}`);
  }

  /** Runs `cask wait` on a machine that may still be starting. */
  async wait(host: Host): Promise<void> {
    await this.untilStarted(host);
    await host.type("cask wait --timeout 4m");
    // A machine with several drives opens its S3 port a moment after its nodes are ready.
    await until(`${host.name} serves S3`, () => this.requests.isReady(host));
  }

  /** A rolling restart, as in docs/upgrading.md. `change` is called while each machine is stopped. */
  async restartInTurn(change: (host: Host) => void = () => undefined): Promise<void> {
    for (const host of this.hosts) {
      await host.service.stop();
      change(host);
      host.service.start();
      await this.wait(host);
    }
  }

  async stopAll(hosts: readonly Host[] = this.hosts): Promise<void> {
    await Promise.all(hosts.map(({ service }) => service.stop()));
  }

  async startAll(hosts: readonly Host[] = this.hosts): Promise<void> {
    for (const { service } of hosts) service.start();
    await this.wait(hosts[0] as Host);
  }

  /** Adds a key with the permissions of the restricted user. */
  async addKey(host: Host, name: string): Promise<Credentials> {
    const secret = newSecret();
    await host.type(`echo ${secret} | cask key add ${name} ${USER_PERMISSIONS} --secret-from -`);
    return { name, secret };
  }

  /** Resolves when the status says that the backup has everything that was acknowledged until now. */
  async untilSaved(): Promise<void> {
    const now = new Date().toISOString();
    const isSaved = async () => {
      const backup = (await this.requests.status(this.first)).continuous_backup;
      assert((backup?.saved_until ?? "") > now, JSON.stringify(backup));
      return true;
    };
    await until("the backup has caught up", isSaved, 150_000);
  }
}
