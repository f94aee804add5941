import { KIB, MIB } from "../../../../src/core/limits.ts";
import type { Random } from "../../../../src/core/random.ts";
import { Ring } from "../../../../src/dht/placement/ring.ts";
import { SeededRandom } from "../../fakes/seeded-random.ts";
import { ROOT, type SimSettings } from "../node-run.ts";
import { type Host, SimCluster } from "../sim-cluster.ts";
import { SimDisk } from "../sim-disk.ts";
import type { Event } from "./events.ts";

export const DAY_MS = 86_400_000;
export const KEEP_MS = 7 * DAY_MS;
export const REPLICATION = 3;
export const KEEP_FREE_BYTES = 256 * KIB;
export const SEGMENT_THRESHOLD_BYTES = 40 * KIB;
export const REPAIR_GRACE_MS = 10_000;
export const RECONCILE_EVERY_MS = 10_000;

/** The file of another program that shares the disk. */
export const FOREIGN_FILE = "/foreign";

const BALLAST_FILE = `${ROOT}/ballast`;
const BYTES_PER_VNODE = 256 * KIB;

const DRIVE_SIZES = {
  small: { leastBytes: 2.25 * MIB, mostBytes: 2.5 * MIB },
  medium: { leastBytes: 3 * MIB, mostBytes: 4 * MIB },
  large: { leastBytes: 6 * MIB, mostBytes: 7 * MIB },
};

type DriveSize = keyof typeof DRIVE_SIZES;

interface Layout {
  readonly name: string;
  /** The drives of each *unit*, which go away together: a machine, or a drive of the only machine. */
  readonly units: readonly (readonly DriveSize[])[];
  readonly zones: "one for each unit" | "one for all" | "none";
  /** The last unit joins during the run. */
  readonly grows: boolean;
}

const LAYOUTS: readonly Layout[] = [
  { name: "3×2", units: similarUnits(3, 2), zones: "one for each unit", grows: false },
  { name: "4×1", units: similarUnits(4, 1), zones: "none", grows: false },
  { name: "3×1 + 1", units: similarUnits(4, 1), zones: "one for each unit", grows: true },
  { name: "1×4", units: similarUnits(4, 1), zones: "one for all", grows: false },
  { name: "3×1 + 1 without zones", units: similarUnits(4, 1), zones: "none", grows: true },
  unequal("a small machine", ["small"], ["large"], ["large"]),
  unequal("a small drive beside a large one", ["small", "large"], ["large", "medium"], ["large"]),
  unequal("two small machines", ["medium", "large"], ["small"], ["small"]),
];

function similarUnits(count: number, drivesCount: number): DriveSize[][] {
  return Array.from({ length: count }, () => new Array<DriveSize>(drivesCount).fill("medium"));
}

function unequal(name: string, ...units: DriveSize[][]): Layout {
  return { name, units, zones: "one for each unit", grows: false };
}

export class Violation extends Error {}

/** The machines of one seed, with their small and unequal disks. */
export class Site {
  readonly cluster: SimCluster;
  readonly layout: Layout;
  readonly historyGivesWay: boolean;
  private readonly random: Random;

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
    this.layout = LAYOUTS[seed % LAYOUTS.length] as Layout;
    this.historyGivesWay = this.chance(0.6);
    const settings = this.chooseSettings();
    const { name, units, grows } = this.layout;
    const sizes = units.flat();
    this.cluster = new SimCluster({ seed, nodes: sizes.length, settings });
    this.cluster.say(`${name}: ${JSON.stringify(settings)}`);
    const isWeighted = this.chance(0.5) && !this.isUnequal;
    for (const [index, host] of this.cluster.hosts.entries()) {
      const { leastBytes, mostBytes } = DRIVE_SIZES[sizes[index] as DriveSize];
      const totalBytes = Math.round(this.between(leastBytes, mostBytes));
      const vnodes = isWeighted ? Math.round(totalBytes / BYTES_PER_VNODE) : 12;
      host.disk = new SimDisk({ totalBytes });
      host.settings = { ...settings, variables: { ...settings.variables, CASK_VNODES: vnodes } };
      host.wallOffsetMs = 0;
      host.startAtMs = 0;
      host.retired = grows && this.unitOf(host.uuid) === units.length - 1;
    }
  }

  private chooseSettings(): SimSettings {
    const isLikeServer = this.chance(0.7);
    return {
      replication: REPLICATION,
      maxReplication: this.chance(0.85) ? undefined : this.pick([REPLICATION, REPLICATION + 1]),
      writeQuorum: isLikeServer ? 2 : REPLICATION,
      repairGraceMs: REPAIR_GRACE_MS,
      trimGraceMs: 5_000,
      writeable: true,
      filesKeepMs: KEEP_MS,
      chargesForMetadata: true,
      usesTable: false,
      zoneOf: (uuid) => this.zoneOf(uuid),
      segments: { segmentBlobMaxBytes: SEGMENT_THRESHOLD_BYTES },
      variables: {
        CASK_NAMES_QUORUM: isLikeServer ? "majority" : "write-quorum",
        CASK_HISTORY_GIVES_WAY: this.historyGivesWay,
        CASK_KEEP_FREE: KEEP_FREE_BYTES,
        CASK_RECONCILE_INTERVAL: RECONCILE_EVERY_MS / 1_000,
        CASK_HEARTBEAT_INTERVAL: 30,
        CASK_AAE_INTERVAL: 600,
      },
    };
  }

  get isUnequal(): boolean {
    return this.layout.units.flat().includes("small");
  }

  get hasMachineWithTwoDrives(): boolean {
    return this.layout.units.some((drives) => drives.length > 1);
  }

  get members(): Host[] {
    return this.cluster.hosts.filter((host) => !host.retired);
  }

  /** The true time, with all skips. */
  get nowMs(): number {
    return this.cluster.time.nowMs + this.cluster.time.skippedMs;
  }

  get hasFullDrive(): boolean {
    return this.members.some((host) => freeBytesOf(host) < KEEP_FREE_BYTES);
  }

  /** The placement of blobs while all members run. */
  ring(): Ring {
    const pointsOf = ({ settings }: Host) => Number(settings.variables?.["CASK_VNODES"]);
    return new Ring(
      this.members.map((host) => ({ uuid: host.uuid, zone: this.zoneOf(host.uuid), points: pointsOf(host) })),
    );
  }

  unitOf(uuid: string): number {
    const unitOfDrive = this.layout.units.flatMap((drives, unit) => drives.map(() => unit));
    return unitOfDrive[Number(uuid.slice(1))] as number;
  }

  countUnits(hosts: readonly Host[]): number {
    return new Set(hosts.map(({ uuid }) => this.unitOf(uuid))).size;
  }

  zoneOf(uuid: string): string {
    if (this.layout.zones === "none") return "";
    return this.layout.zones === "one for all" ? "m0" : `m${this.unitOf(uuid)}`;
  }

  note(event: Event): void {
    this.cluster.count(event);
  }

  /** Adds a line to the history, with the free space of each drive. */
  say(what: string): void {
    const drives = this.members.map((host) => {
      const state = host.run?.ready ? (host.run.cluster.nodeInfo().shortage ?? "room") : "down";
      return `${host.uuid} ${Math.round(freeBytesOf(host) / KIB)} (${state})`;
    });
    this.cluster.say(`== ${what}; free KiB: ${drives.join(", ")}`);
  }

  chance(probability: number): boolean {
    return this.random.next() < probability;
  }

  between(least: number, most: number): number {
    return least + this.random.next() * (most - least);
  }

  pick<T>(choices: readonly T[]): T {
    return choices[Math.floor(this.between(0, choices.length))] as T;
  }
}

/** The ballast counts as free space, as it does in `cask status`. */
export function freeBytesOf({ disk }: Host): number {
  return disk.freeBytes + sizeOf(disk, BALLAST_FILE);
}

/** What replicas may use of a drive before it refuses uploads. */
export function usableBytesOf({ disk }: Host): number {
  return disk.totalBytes - sizeOf(disk, FOREIGN_FILE) - disk.metadataBytes - KEEP_FREE_BYTES;
}

function sizeOf(disk: SimDisk, path: string): number {
  const file = disk.at(path);
  return file?.kind === "file" ? file.size : 0;
}
