import { execFileSync, spawnSync } from "node:child_process";
import { statfsSync } from "node:fs";
import { withUrls } from "../../support/machines/commands.ts";
import { Fleet } from "../../support/machines/fleet.ts";
import type { Machine } from "../../support/machines/machine.ts";
import { until } from "../../support/processes/processes.ts";
import { whyNoLoopDisk } from "../../support/storage/loop-disk.ts";

const reason = whyNoLoopDisk();
if (reason) console.log(`short of space: skipped, ${reason}`);

const MIB = 2 ** 20;
/** `cask server` keeps 16 MiB of it free. */
const DRIVE_MIB = 116;
/** Three replicas of them fit on four drives, but not on three. */
const OBJECTS_COUNT = 100;
/** A node counts its ballast file as free space. */
const BALLAST_MIB = 4;
const contentOf = (i: number) => String(i).padEnd(MIB, "x");

const fleet = new Fleet();
afterAll(async () => {
  await fleet.kill();
  for (const machine of fleet.machines) spawnSync("umount", [machine.mountPoint(1)]);
  await fleet.remove();
});

function addMachine(): Machine {
  const machine = fleet.add(1, { CASK_REPAIR_GRACE: "2s" });
  execFileSync("mount", ["-t", "tmpfs", "-o", `size=${DRIVE_MIB}m`, "none", machine.mountPoint(1)]);
  return machine;
}

function freeMib(machine: Machine): number {
  const { bavail, bsize } = statfsSync(machine.mountPoint(1));
  return (bavail * bsize) / MIB;
}

(reason ? test.skip : test)(
  "a cluster that can't absorb a machine says so, takes uploads without it, and gets its space back",
  async () => {
    const first = addMachine();
    const survivors = [first, addMachine(), addMachine()];
    const absent = addMachine();
    const command = withUrls(fleet.machines);
    const upload = async (i: number) =>
      (await first.s3({ method: "PUT", path: `/docs/${i}`, body: contentOf(i) })).status;
    const isRecovered = async () => {
      const { members, recovering } = await first.status();
      return members.length === 3 && recovering?.length === 0;
    };
    for (const machine of fleet.machines) machine.start(command);
    await until("the cluster is complete", isRecovered);
    await first.s3({ method: "PUT", path: "/docs" });
    for (let i = 0; i < OBJECTS_COUNT; i++) expect(await upload(i)).toBe(200);
    // A node reads its free space only every few seconds, and all these uploads may fit between two readings.
    for (const machine of fleet.machines) {
      await until("the node has noticed the uploads", async () => {
        const { node } = await machine.status();
        return node.free_bytes !== null && node.free_bytes / MIB < freeMib(machine) + BALLAST_MIB + 1;
      });
    }

    const { output } = await first.cask("status");
    expect(output).toContain("could not absorb a lost machine");
    expect(output).toMatch(/without replicas: 10\d(\.\d)? Mi?B current/);
    expect(await first.cask("retire", absent.host)).toEqual({
      code: 1,
      output: expect.stringContaining("does not fit"),
    });

    await absent.stop();
    await until("repair has done what it can", async () => {
      const notices = (await first.status()).notices.map(({ text }) => text).join();
      return notices.includes("Repair waits for space") && !notices.includes("Under-replicated");
    });
    expect(await upload(OBJECTS_COUNT)).toBe(200);

    const survivorsFreeMib = () => survivors.reduce((sum, machine) => sum + freeMib(machine), 0);
    const leastFreeMib = survivorsFreeMib();
    absent.start(command);
    await until("the cluster has recovered", isRecovered);
    await until("the extra replicas are gone", async () => survivorsFreeMib() > leastFreeMib + 10);
    for (let i = 0; i <= OBJECTS_COUNT; i++) {
      const { body } = await absent.s3({ method: "GET", path: `/docs/${i}` });
      expect(body === contentOf(i)).toBe(true);
    }
  },
  300_000,
);
