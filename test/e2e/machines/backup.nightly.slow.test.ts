import { join } from "node:path";
import { alone, withVariables } from "../../support/machines/commands.ts";
import { Fleet } from "../../support/machines/fleet.ts";
import { Judge } from "../../support/machines/judge.ts";
import { ROOT, whyNoMachines } from "../../support/machines/machine.ts";

const reason = whyNoMachines();
if (reason) console.log(`backup of machines: skipped, ${reason}`);

let fleet: Fleet;
afterEach(() => fleet.remove());

(reason ? test.skip : test)(
  "a backup with one machine down saves every object, names the missing nodes, and can be restored",
  async () => {
    fleet = new Fleet();
    const judge = new Judge(fleet);
    const target = join(fleet.folder, "backup");
    const first = fleet.add(2);
    fleet.add(2);
    const down = fleet.add(2);
    for (const machine of fleet.machines) machine.start(withVariables(machine, fleet.machines));
    await judge.expectMembers();
    await judge.fill();
    const headers = { authorization: `Bearer ${ROOT.secret}` };
    expect((await fetch(first.url(), { method: "POST", headers, body: Buffer.from("a blob") })).ok).toBe(true);
    await judge.goAhead(down);
    await down.kill();

    const { code, output } = await first.cask("backup", target, "--keep", "1d");
    expect(output).toMatch(new RegExp(`saved ${judge.ledger.acknowledged.size} \\w+ and 1 blob`));
    expect(output).toMatch(new RegExp(`NOT verified: .*${down.host}`));
    expect(output).toContain("old snapshots stay");
    expect(code).toBe(1);
    expect((await first.cask("backup", "list", target)).output).toContain("partial");

    for (const machine of fleet.machines) await fleet.discard(machine);
    const fresh = fleet.add(1);
    fresh.start(alone(fresh));
    await judge.expectMembers();
    expect(await fresh.cask("restore", target)).toMatchObject({ code: 0 });
    await judge.expectObjects();
    expect(judge.violations).toEqual([]);
  },
  300_000,
);
