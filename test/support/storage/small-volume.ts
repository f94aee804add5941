import { createHash } from "node:crypto";
import { mkdir, stat } from "node:fs/promises";
import { join } from "node:path";
import { OWN_FOLDER } from "../../../src/config/minio/folder.ts";
import { KIB } from "../../../src/core/limits.ts";
import { BALLAST_STEP_BYTES } from "../../../src/dht/storage/disk/ballast.ts";
import { alone } from "../machines/commands.ts";
import { Fleet } from "../machines/fleet.ts";
import { lastingProblem, unless } from "../machines/judge.ts";
import type { Machine } from "../machines/machine.ts";
import { exhaust, onVolume, type VolumeKind } from "./volume-kinds.ts";

/**
 * Objects cycle through these sizes. About half of the bytes are in objects small enough to be packed into segment files.
 * The number of sizes is odd, so that deleting every second object deletes some of each size.
 */
const SIZES = [1, 8, 32, 64, 100, 150, 200, 200, 240, 240, 240, 400, 1_200].map((kib) => kib * KIB);

const CLIENT_COUNT = 8;
const WAIT_MS = 180_000;

export const USABLE_MIN_SHARE = 0.8;

export interface Refill {
  readonly deletedBytes: number;
  readonly refilledBytes: number;
}

/** Calls `work` with a running `cask server` that has its default settings and a volume of its own. */
export async function onSmallVolume(
  sizeBytes: number,
  work: (volume: SmallVolume) => Promise<void>,
  kind: VolumeKind = "ext4",
): Promise<void> {
  const fleet = new Fleet();
  const machine = fleet.add(1);
  machine.env = {};
  const run = async () => {
    try {
      await mkdir(join(machine.mountPoint(1), "data"));
      const volume = new SmallVolume(machine);
      await volume.restart();
      await machine.s3({ method: "PUT", path: "/app" });
      await work(volume);
    } catch (error) {
      throw new Error(`${error}\nthe log ends with:\n${machine.log().slice(-3_000)}`, { cause: error });
    } finally {
      await machine.kill();
    }
  };
  try {
    await onVolume({ kind, sizeBytes, scratch: fleet.folder, mounted: machine.mountPoint(1) }, run);
  } finally {
    await fleet.remove();
  }
}

/** Objects are numbered, and their content follows from the number. */
export class SmallVolume {
  private readonly machine: Machine;
  private readonly acknowledged = new Set<number>();
  private nextNumber = 0;

  constructor(machine: Machine) {
    this.machine = machine;
  }

  /** Uploads until each client gets 507. Returns the acknowledged bytes. */
  async fill(): Promise<number> {
    let storedBytes = 0;
    await inParallel(async () => {
      for (;;) {
        const number = this.nextNumber++;
        const { status, body } = await this.machine.s3({
          method: "PUT",
          path: `/app/${number}`,
          body: contentOf(number),
        });
        if (status === 507) return;
        if (status !== 200) throw new Error(`PUT ${number}: ${status} ${body}`);
        this.acknowledged.add(number);
        storedBytes += sizeOf(number);
      }
    });
    return storedBytes;
  }

  /**
   * Waits until the server has a ballast. Btrfs loses all of it to a single write that finds the volume full, such as
   * one of a start. Until the server has made a new one, nothing keeps another program from taking that space.
   */
  untilBallast(): Promise<void> {
    const path = join(this.machine.mountPoint(1), "data", OWN_FOLDER, "ballast");
    return untilSolved(async () => {
      const { size } = await stat(path);
      return size >= BALLAST_STEP_BYTES ? null : `the ballast has only ${size} bytes`;
    });
  }

  /** Uses up all remaining space on the volume, as another program might. */
  async exhaust(): Promise<void> {
    await exhaust(this.machine.mountPoint(1));
  }

  /** Deletes every second object, kills the server while it purges them, fills the volume, and reads everything. */
  async refill(killAfterMs: number): Promise<Refill> {
    const { machine } = this;
    const deleted = [...this.acknowledged].filter((_, i) => i % 2 === 0);
    await forEach(deleted, async (number) => {
      const { status, body } = await machine.s3({ method: "DELETE", path: `/app/${number}` });
      if (status !== 204) throw new Error(`DELETE ${number}: ${status} ${body}`);
      this.acknowledged.delete(number);
    });
    // The command would wait for the end of the purge, which the kill must meet.
    await machine.api("/files/?deleted", { method: "DELETE" });
    await new Promise((resolve) => setTimeout(resolve, killAfterMs));
    await this.restart();
    await untilSolved(async () => {
      const { purge, node } = await machine.api<{ purge?: object; node: { read_only_because: string | null } }>(
        "/status/",
      );
      return purge ? `the purge does not finish: ${JSON.stringify(purge)}` : node.read_only_because;
    });
    const refilledBytes = await this.fill();
    await this.restart();
    await this.readAll();
    return { deletedBytes: deleted.reduce((sum, number) => sum + sizeOf(number), 0), refilledBytes };
  }

  /** Kills the server if it runs, starts it, and waits until it answers S3 requests. */
  async restart(): Promise<void> {
    const { machine } = this;
    await machine.kill();
    machine.start(alone(machine));
    await untilSolved(async () => unless(200, "ListBuckets", await machine.s3({ method: "GET", path: "/" })));
  }

  /** Rejects unless each acknowledged object has its content. */
  readAll(): Promise<void> {
    return forEach([...this.acknowledged], async (number) => {
      const { status, body } = await this.machine.s3({ method: "GET", path: `/app/${number}` });
      if (body !== contentOf(number)) throw new Error(`object ${number} is lost: ${status} ${body.slice(0, 300)}`);
    });
  }
}

function sizeOf(number: number): number {
  return SIZES[number % SIZES.length] as number;
}

function contentOf(number: number): string {
  return "".padEnd(sizeOf(number), createHash("sha1").update(String(number)).digest("hex"));
}

async function untilSolved(findProblem: () => Promise<string | null>): Promise<void> {
  const problem = await lastingProblem(findProblem, WAIT_MS);
  if (problem) throw new Error(problem);
}

async function inParallel(client: () => Promise<void>): Promise<void> {
  await Promise.all(Array.from({ length: CLIENT_COUNT }, client));
}

function forEach(numbers: readonly number[], work: (number: number) => Promise<void>): Promise<void> {
  const queue = numbers.values();
  return inParallel(async () => {
    for (const number of queue) await work(number);
  });
}
