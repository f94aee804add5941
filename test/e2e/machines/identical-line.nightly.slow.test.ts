import { withUrls } from "../../support/machines/commands.ts";
import { killEachInTurn } from "../../support/machines/kill-each.ts";
import { whyNoMachines } from "../../support/machines/machine.ts";
import { runTrial } from "../../support/machines/trial.ts";

const reason = whyNoMachines();
if (reason) console.log(`identical line: skipped, ${reason}`);

(reason ? test.skip : test)(
  "four machines with two drives start from one command line, and serve with one of them killed",
  async () => {
    const { failure } = await runTrial(async (trial) => {
      const { fleet, judge } = trial;
      // The machines share one network interface, so each finds itself by its MINIO_ADDRESS.
      const command = withUrls([{ host: `${fleet.subnet}.{1...4}`, driveCount: 2 }]);
      for (let i = 0; i < 4; i++) fleet.add(2).start(command);
      await judge.expectMembers();
      await judge.fill();
      await killEachInTurn(trial, () => command, [...fleet.machines]);
    });
    expect(failure).toBeNull();
  },
  600_000,
);
