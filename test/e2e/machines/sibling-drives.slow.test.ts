import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { globSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { S3 } from "@aws-sdk/client-s3";
import { MIB } from "../../../src/core/limits.ts";
import { alone } from "../../support/machines/commands.ts";
import { fleet, reason, recovered, soon, upload, useFleet } from "../../support/machines/drive-site.ts";
import { type Machine, PORTS, ROOT } from "../../support/machines/machine.ts";
import { makeImage, whileMounted, whyNoLoopDisk } from "../../support/storage/loop-disk.ts";

const whyNoMounts = reason ?? whyNoLoopDisk();
if (whyNoMounts && !reason) console.log(`sibling-drives: mounts skipped, ${whyNoMounts}`);

jest.setTimeout(180_000);

useFleet();

const Bucket = "docs";

async function start(machine: Machine): Promise<S3> {
  machine.start(alone(machine));
  await recovered(machine, machine.driveCount);
  await soon("an upload succeeds", () => upload(machine));
  await soon("the S3 port is open", async () => (await machine.probe("/minio/health/ready")).status === 200);
  return new S3({
    endpoint: `http://${machine.host}:${PORTS.s3}`,
    region: "us-east-1",
    forcePathStyle: true,
    credentials: { accessKeyId: ROOT.name, secretAccessKey: ROOT.secret },
    maxAttempts: 1,
  });
}

const dataFolder = (machine: Machine, drive: number) => join(machine.mountPoint(drive), "data/.cask");

const replicasOn = (machine: Machine, drive: number) => globSync("sha1/??/*", { cwd: dataFolder(machine, drive) });

/** What a process has written to files and sockets. */
function writtenBytes(pid: string): number {
  return Number(/^wchar: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, "utf8"))?.[1]);
}

/** Leaves out the ballast, which grows by some MiB at a time while a node is young. */
function writtenByNodes(machine: Machine): number {
  const pids = String(execFileSync("pgrep", ["-P", String(machine.pid)])).match(/\d+/g) ?? [];
  const allBytes = pids.reduce((sum, pid) => sum + writtenBytes(pid), 0);
  const ballastOn = (drive: number) =>
    statSync(join(dataFolder(machine, drive), "ballast"), { throwIfNoEntry: false })?.size ?? 0;
  return machine.drives.reduce((rest, drive) => rest - ballastOn(drive), allBytes);
}

/** Replaces the object "large" with random bytes, and waits for its replicas. */
async function uploadLarge(machine: Machine, s3: S3) {
  const allReplicas = () => machine.drives.flatMap((drive) => replicasOn(machine, drive));
  const earlier = new Set(allReplicas());
  const newReplicas = () => allReplicas().filter((replica) => !earlier.has(replica));
  const Body = randomBytes(32 * MIB + 1);
  const beforeBytes = writtenByNodes(machine);
  await s3.putObject({ Bucket, Key: "large", Body });
  await soon("there are three replicas", async () => newReplicas().length >= 3);
  return { Body, replica: newReplicas()[0] as string, costBytes: writtenByNodes(machine) - beforeBytes };
}

(reason ? test.skip : test)("drives copy and read each other's files, and a holder learns of damage", async () => {
  const machine = fleet.add(4);
  const s3 = await start(machine);
  await recovered(machine, machine.driveCount);
  const { Body, replica, costBytes } = await uploadLarge(machine, s3);
  // Three replicas and perhaps a staged file. Sending them through sockets would add two or three times the size.
  expect(costBytes).toBeLessThan(4.5 * Body.length);

  // The drive without a replica reads the files of the others. Each is damaged in turn, until it is the one that is read.
  const holders = machine.drives.filter((drive) => replicasOn(machine, drive).includes(replica));
  const reader = machine.drives.find((drive) => !holders.includes(drive));
  const damaged = (intact: Buffer) => Buffer.from(intact).fill("x", 5 * MIB, 5 * MIB + 10);
  const checkDownload = async () => {
    const headers = { authorization: `Bearer ${ROOT.secret}` };
    const response = await fetch(`${machine.url(reader)}/files/docs/large`, { headers });
    expect(Buffer.from(await response.arrayBuffer()).equals(Body)).toBe(true);
  };
  const quarantined = () => globSync("drive*/data/.cask/quarantine/*", { cwd: machine.folder });
  for (const drive of holders) {
    const path = join(dataFolder(machine, drive), replica);
    const intact = readFileSync(path);
    writeFileSync(path, damaged(intact), { flag: "r+" });
    await checkDownload();
    if (quarantined().length > 0) break;
    writeFileSync(path, intact);
  }
  await soon("the damaged replica is in quarantine", async () => quarantined().length === 1);
  s3.destroy();
});

(whyNoMounts ? test.skip : test)(
  "if the drive that serves S3 hangs, its uploads fail once, and the next succeed",
  async () => {
    const machine = fleet.add(3);
    const image = `${fleet.folder}/image`;
    const folder = `${machine.mountPoint(1)}/data`;
    await makeImage(image, 512 * MIB);
    await whileMounted(image, folder, async () => {
      try {
        const s3 = await start(machine);
        const put = (Key: string, sizeBytes: number) => s3.putObject({ Bucket, Key, Body: randomBytes(sizeBytes) });
        const poolOf = (count: number) => Array.from({ length: count }, (_, i) => put(`small${i}`, 100));
        await Promise.all(poolOf(8)); // the client keeps these connections
        execFileSync("fsfreeze", ["--freeze", folder]);
        try {
          // On a machine with many cores, the second drive serves S3 too.
          const caught = await Promise.allSettled([put("first", 3 * MIB), put("second", 3 * MIB), put("third", 100)]);
          const failures = caught.flatMap((outcome) => (outcome.status === "rejected" ? [outcome.reason.name] : []));
          expect(failures.filter((name) => name !== "ServiceUnavailable")).toEqual([]);
          await Promise.all([...poolOf(8), put("large", 3 * MIB)]);
        } finally {
          execFileSync("fsfreeze", ["--unfreeze", folder]);
          s3.destroy();
        }
      } finally {
        await machine.kill();
      }
    });
  },
);
