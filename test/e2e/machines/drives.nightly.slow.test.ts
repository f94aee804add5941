import { execFileSync } from "node:child_process";
import { readdirSync } from "node:fs";
import { alone } from "../../support/machines/commands.ts";
import { fleet, reason, recovered, request, soon, upload, useFleet } from "../../support/machines/drive-site.ts";
import type { Machine } from "../../support/machines/machine.ts";
import { eventually } from "../../support/processes/processes.ts";

jest.setTimeout(240_000);

useFleet();

/** While that node stalls, another one answers at its address. */
async function nodeOfFirstDrive(machine: Machine) {
  let { node } = await machine.status();
  await soon("the node of the first drive answers", async () => {
    node = (await machine.status()).node;
    return new URL(node.base_url).port === new URL(machine.url()).port;
  });
  return node;
}

(reason ? test.skip : test)(
  "the main port serves while the first drive hangs, refuses writes, or is gone",
  async () => {
    const machine = fleet.add(3);
    machine.start(alone(machine));
    await recovered(machine, 3);
    const metrics = async () => (await request(machine, "/metrics")).text();
    const drivesUp = async () => (await metrics()).match(/(?<=^cask_drive_up.* )\d/gm)?.join("");
    const servesWithoutFirst = async () => {
      await soon("another node stands in", async () => (await upload(machine)) && (await drivesUp()) === "011");
      expect((await machine.cask("ls", "docs")).code).toBe(0);
    };
    await eventually(async () => {
      expect((await metrics()).match(/^cask_writeable.* 1$/gm)).toHaveLength(3);
    });
    const pid = Number(/"pid":(\d+)[^\n]*serves http:\S+:29001/.exec(machine.log())?.[1]);
    const first = await nodeOfFirstDrive(machine);

    process.kill(pid, "SIGSTOP");
    await servesWithoutFirst();
    process.kill(pid, "SIGCONT");
    await recovered(machine, 3);

    execFileSync("prlimit", [`--pid=${pid}`, "--fsize=0"]);
    await servesWithoutFirst();
    await eventually(async () => {
      expect(await machine.api("/status/")).toMatchObject({ node: { uuid: first.uuid, writeable: false } });
    });

    machine.unmount(1);
    process.kill(pid, "SIGKILL");
    await soon("the drive is reported", async () => machine.log().includes("drive1/data is missing"));
    await servesWithoutFirst();
    await expect(machine.api("/drain/", { form: {} })).rejects.toThrow("first drive is down");
    expect(readdirSync(machine.mountPoint(1))).toEqual([]);

    machine.replaceDrive(1);
    await recovered(machine, 3);
    await eventually(async () => {
      expect([(await machine.status()).node.uuid, await drivesUp()]).toEqual([first.uuid, "111"]);
    });
  },
);
