import { BUCKET, type Host } from "../protocol/world.ts";
import { type Mode, type Site, TARGETS } from "./site.ts";

/** Each fault ends by itself. */
export class Faults {
  /** When the last one ends. */
  endMs = 0;
  private readonly site: Site;
  private readonly cutOffUntilMs = new Map<string, number>();
  private readonly modes = new Map<string, { mode: Mode; untilMs: number }>();
  private hasLostDisk = false;

  constructor(site: Site) {
    this.site = site;
    const { world } = site;
    const isCutOff = (uuid: string) => world.time.nowMs < (this.cutOffUntilMs.get(uuid) ?? 0);
    world.fateOf = (from, to) => (isCutOff(from) === isCutOff(to) ? undefined : "lost");
    site.modeOf = (target) => {
      const { mode = "up", untilMs = 0 } = this.modes.get(target) ?? {};
      return world.time.nowMs < untilMs ? mode : "up";
    };
  }

  addAny(): void {
    const { site } = this;
    const ofHost = site.pick([this.crash, this.crash, this.cutOff, this.cutOff, this.loseDisk]).bind(this);
    site.pick([
      () => ofHost(site.pick(site.world.hosts)),
      () => this.afterWrite(site.pick(["publish", "propose", "choose", "saveProgress", "setEventRules"]), ofHost),
      () => this.afterWrite(site.pick(["publish", "propose", "choose"]), ofHost),
      () => this.failTarget(site.pick(TARGETS)),
      () => this.expireEverywhere(),
    ])();
  }

  afterWrite(name: string, then: (host: Host) => void): void {
    const { world } = this.site;
    world.afterWrite = (host, call) => {
      if (call !== name) return;
      world.afterWrite = () => undefined;
      then(host);
    };
  }

  private lasting(what: string, mostMs: number): number {
    const { world } = this.site;
    const ms = world.between(100, mostMs);
    this.endMs = Math.max(this.endMs, world.time.nowMs + ms);
    world.say(`FAULT for ${ms.toFixed(0)} ms: ${what}`);
    return ms;
  }

  private crash(host: Host): void {
    this.site.world.stop(host, this.lasting(`${host.uuid} crashes`, this.site.pick([500, 7_000])));
  }

  private cutOff({ uuid }: Host): void {
    this.cutOffUntilMs.set(uuid, this.site.world.time.nowMs + this.lasting(`${uuid} is cut off`, 8_000));
  }

  /** The node runs on alone for a moment. A second lost disk could take an acknowledged change with it. */
  private loseDisk(host: Host): void {
    const { world } = this.site;
    if (this.hasLostDisk || world.options.quorum < 2) return;
    this.hasLostDisk = true;
    const ms = this.lasting(`${host.uuid} is cut off, and then loses its disk`, 1_500);
    this.cutOffUntilMs.set(host.uuid, world.time.nowMs + ms);
    world.later(ms - 50, () => world.wipe(host, 50));
  }

  private failTarget(target: string): void {
    const mode = this.site.pick(["down", "refusing", "deaf"] as const);
    this.modes.set(target, {
      mode,
      untilMs: this.site.world.time.nowMs + this.lasting(`${target} is ${mode}`, 10_000),
    });
  }

  /** As if all nodes took themselves for the first one. */
  private expireEverywhere(): void {
    for (const node of this.site.nodes) {
      const ids = node.table.list(BUCKET, { limit: 100 }).files.flatMap(({ id, expiresMs }) => (expiresMs ? id : []));
      void this.site.ask(({ metastore }) => metastore.write("endAll", ids), node);
    }
  }
}
