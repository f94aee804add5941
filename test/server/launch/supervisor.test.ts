import { once } from "node:events";
import { silentLogger } from "../../../src/core/log.ts";
import { Supervisor } from "../../../src/server/launch/supervisor.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { until } from "../../support/processes/processes.ts";

const REPORTS_WHEN_ASKED = `
  const report = () => process.send({ kind: "report" });
  process.on("message", (message) => (message === "report" ? report() : process.exit(message)));
  report();`;

async function supervised(count: number) {
  const clock = new ManualClock();
  const command = async () => ({ args: ["-e", REPORTS_WHEN_ASKED], env: {} });
  const nodes = Array.from({ length: count }, () => ({ folder: "drive", command }));
  const supervisor = new Supervisor(nodes, { clock, log: silentLogger(), restarts: true });
  const exitCode = supervisor.run();
  await until("all nodes have reported", async () => supervisor.children.every(({ report }) => report));
  return { clock, supervisor, exitCode, first: supervisor.children[0]!.process! };
}

test("replaces a node that has not reported for a minute", async () => {
  const { clock, supervisor, exitCode, first } = await supervised(1);
  try {
    await clock.advance(50_000);
    first.send("report");
    await once(first, "message");
    await clock.advance(50_000);
    expect(first.killed).toBe(false);

    const closed = once(first, "close");
    await clock.advance(15_000);
    expect(await closed).toEqual([null, "SIGKILL"]);
    await clock.advance(0);
    await clock.advance(1_000);
    expect(supervisor.children[0]?.process?.pid).not.toBe(first.pid);
  } finally {
    supervisor.stop();
    await exitCode;
  }
});

test("stops all nodes when one is refused as a duplicate", async () => {
  const { exitCode, first } = await supervised(2);
  first.send(3);
  expect(await exitCode).toBe(3);
});
