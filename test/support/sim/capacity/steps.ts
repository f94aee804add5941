import type { Host } from "../sim-cluster.ts";
import { SimDisk } from "../sim-disk.ts";
import { Clients } from "./clients.ts";
import { Judge } from "./judge.ts";
import { Ledger } from "./ledger.ts";
import { DAY_MS, FOREIGN_FILE, freeBytesOf, KEEP_FREE_BYTES, REPAIR_GRACE_MS, type Site } from "./site.ts";

/** Nodes need this time to notice that a peer has gone or come. */
const DETECTION_MS = 8_000;

/** Longer than the interval of garbage collection, and than the longest pause between two retries. */
const FINAL_QUIET_MS = 70_000;

/** At their usual interval, these rounds would take much of a seed's CPU time. */
const METADATA_ROUND_EVERY_MS = 5_000;

/** So many batches of large rows take more than CASK_KEEP_FREE. */
const METADATA_BATCHES_COUNT = 10;

/** What clients, operators and faults do to a site. */
export class Steps {
  private readonly site: Site;
  private readonly ledger: Ledger;
  private readonly clients: Clients;
  private readonly judge: Judge;

  constructor(site: Site) {
    this.site = site;
    this.ledger = new Ledger(site);
    this.clients = new Clients(site, this.ledger);
    this.judge = new Judge(site, this.ledger);
    site.cluster.onReady = (run) => {
      this.judge.watch(run);
      // The voters are chosen in the first rounds.
      run.clock.timer(DETECTION_MS, () => {
        run.worker("names").leastWaitMs = METADATA_ROUND_EVERY_MS;
      });
    };
  }

  async begin(): Promise<void> {
    await this.judge.wait(4_000);
    await this.clients.createBucket();
  }

  /** Uploads until the cluster is 60 to 95 % full, or sometimes until it refuses. Unequal drives: until one is full. */
  async fill(): Promise<void> {
    const { site, ledger, clients } = this;
    const fullness = site.chance(0.3) ? Number.POSITIVE_INFINITY : site.between(0.6, 0.95);
    let isAccepted = true;
    const isFilled = () => (site.isUnequal ? site.hasFullDrive : ledger.fullness >= fullness);
    while (isAccepted && !isFilled()) isAccepted = await clients.upload();
    if ((!isAccepted || site.isUnequal) && site.chance(0.4)) await this.keepTrying();
    site.say(`filled to ${Math.round(100 * ledger.fullness)} %`);
  }

  /** Clients don't give up at the first refusal. */
  private async keepTrying(): Promise<void> {
    for (let attempt = 0; attempt < 6; attempt++) {
      await this.judge.wait(1_000);
      await this.clients.upload();
    }
  }

  /** The drives with room go on taking uploads, whose metadata reaches the full ones too. */
  async growMetadata(): Promise<void> {
    const { site, clients, judge } = this;
    await judge.wait(DETECTION_MS);
    for (let batch = 0; batch < METADATA_BATCHES_COUNT; batch++) {
      const isAccepted = await clients.uploadMetadata();
      if (!isAccepted) await judge.wait(1_000);
      else if (site.hasFullDrive) site.note("metadata grew on a full drive");
    }
    await judge.wait(DETECTION_MS);
    site.say("the metadata has grown");
    await judge.requireRoomBesideMetadata();
  }

  async deleteSome(): Promise<void> {
    await this.clients.delete(this.site.between(0.1, 0.4));
  }

  /** Skips whole days and five hours, so that no version is ever close to the end of its retention. */
  async skipDays(): Promise<void> {
    const { site } = this;
    const days = site.pick([2, 5, 10, 20]);
    await this.judge.wait(1_000);
    site.say(`${days} days pass`);
    site.cluster.time.skippedMs += (days + 5 / 24) * DAY_MS;
    await this.judge.wait(2_000);
    for (const run of site.cluster.running()) run.worker("removal").wake();
    await this.judge.wait(6_000);
  }

  async purge(): Promise<void> {
    const purged = this.ledger.history;
    await this.judge.wait(1_000);
    this.site.note(this.site.members.some(({ disk }) => disk.freeBytes === 0) ? "purge with no byte free" : "purge");
    if (this.site.cluster.running().some(({ metadataRoom }) => metadataRoom.isStuck)) {
      this.site.note("purge with a node that can't write metadata");
    }
    await this.clients.purge();
    await this.withKill(() => this.judge.requireErased(purged));
  }

  async longAbsence(): Promise<void> {
    const { site, judge } = this;
    const unit = site.unitOf(site.pick(site.members).uuid);
    const absent = site.members.filter(({ uuid }) => site.unitOf(uuid) === unit);
    site.note("long absence");
    for (const host of absent) site.cluster.kill(host, "a long absence", Number.POSITIVE_INFINITY);
    await judge.wait(DETECTION_MS + REPAIR_GRACE_MS);
    await judge.requireQuiet();
    await judge.requireSpread();
    if (site.cluster.running().length >= site.cluster.settings.writeQuorum) {
      await this.clients.delete(0.05);
      if (site.chance(0.6)) await this.fill();
    }
    if (site.hasMachineWithTwoDrives && site.chance(0.5)) await this.returnWhileNextIsAway(absent);
    else for (const host of absent) host.startAtMs = 0;
  }

  /** Unlike a long absence, this comes while the other machines have room for all three replicas. */
  async absencesInTurn(): Promise<void> {
    const { site, judge } = this;
    const absent = site.members.filter(({ uuid }) => site.unitOf(uuid) === site.layout.units.length - 1);
    await judge.wait(DETECTION_MS);
    for (const host of absent) site.cluster.kill(host, "the first absence", Number.POSITIVE_INFINITY);
    await judge.wait(DETECTION_MS);
    await this.returnWhileNextIsAway(absent);
    await judge.wait(DETECTION_MS);
  }

  /**
   * What was uploaded during the absence is then left on one machine, perhaps on two of its drives. Another program
   * leaves the returning machine room for uploads, but not for rebalancing.
   */
  private async returnWhileNextIsAway(returning: readonly Host[]): Promise<void> {
    const { site, judge } = this;
    const unit = site.unitOf(site.pick(site.cluster.running()).uuid);
    const next = site.members.filter(({ uuid }) => site.unitOf(uuid) === unit);
    site.note("machines absent in turn");
    if (site.cluster.running().length >= site.cluster.settings.writeQuorum) await this.clients.upload();
    for (const host of next) site.cluster.kill(host, "the next absence", Number.POSITIVE_INFINITY);
    await judge.wait(DETECTION_MS + REPAIR_GRACE_MS);
    for (const host of returning) {
      const spareBytes = freeBytesOf(host) - KEEP_FREE_BYTES - Math.round(host.disk.totalBytes / 12);
      host.disk.put(FOREIGN_FILE, Buffer.alloc(Math.max(0, spareBytes)));
      host.startAtMs = 0;
    }
    await judge.wait(DETECTION_MS);
    await judge.requireSpread();
    for (const host of returning) host.disk.remove(FOREIGN_FILE);
    for (const host of next) host.startAtMs = 0;
  }

  async replaceDrive(): Promise<void> {
    const { site, judge } = this;
    const host = site.pick(site.members);
    if (this.ledger.retained.some(({ blob }) => judge.holdersOf(blob.key).every((holder) => holder === host))) return;
    site.note("drive replaced");
    const downMs = site.pick([1_000, DETECTION_MS + 2 * REPAIR_GRACE_MS]);
    site.cluster.kill(host, "its drive is replaced", downMs);
    host.disk = new SimDisk({ totalBytes: host.disk.totalBytes });
    await judge.wait(downMs);
  }

  addMachine(): void {
    const { site } = this;
    site.note(this.clients.refusal === null ? "machine added" : "machine added to a full cluster");
    for (const host of site.cluster.hosts) host.retired = false;
  }

  /** Another program takes the last byte of a disk, and keeps it while clients delete and purge. */
  async shareDisk(): Promise<void> {
    const { site } = this;
    const host = site.pick(site.members);
    site.note("disk filled by another program");
    const deletesFirst = site.chance(0.4);
    if (deletesFirst) await this.deleteSome();
    host.disk.put(FOREIGN_FILE, Buffer.alloc(host.disk.freeBytes));
    site.say(`another program has filled ${host.uuid}`);
    if (!deletesFirst) {
      await this.clients.upload();
      await this.judge.wait(DETECTION_MS);
      await this.deleteSome();
    }
    await this.purge();
    await this.settle();
    host.disk.remove(FOREIGN_FILE);
  }

  async settle(): Promise<void> {
    await this.withKill(() => this.judge.requireQuiet());
    await this.check();
  }

  async check(): Promise<void> {
    this.judge.requireNothingLost();
    await this.judge.requireSpread();
    await this.judge.requireEarlyRefusal(this.clients);
    await this.judge.requireNoExtraReplicasOnFullDrives();
    await this.judge.requireUploadsIfDataFits(this.clients);
  }

  /** Every run ends with data that fits. */
  async finish(): Promise<void> {
    await this.clients.readAll();
    while (!this.ledger.fits) {
      await this.deleteSome();
      await this.purge();
    }
    await this.judge.requireQuiet(FINAL_QUIET_MS);
    await this.check();
  }

  /** May kill a node or cut its power at some disk call during `wait`. */
  private async withKill(wait: () => Promise<void>): Promise<void> {
    const { site, judge } = this;
    const victim = site.pick(site.members);
    const { run } = victim;
    if (site.chance(0.3)) victim.callsToLive = Math.floor(site.between(0, 80));
    await wait();
    victim.callsToLive = Number.POSITIVE_INFINITY;
    if (!run || run.isAlive()) return;
    site.note("kill");
    await judge.waitUntilSolved(() => (victim.run?.ready ? null : `${victim.uuid} does not start`));
    await judge.wait(3_000);
  }
}
