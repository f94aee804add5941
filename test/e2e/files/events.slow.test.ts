import { join } from "node:path";
import { runCask } from "../../support/backup/cask-command.ts";
import { WebhookReceiver } from "../../support/fakes/webhook-receiver.ts";
import { clusterWithRule, WATCHED } from "../../support/processes/event-site.ts";
import { eventsUnderFaults } from "../../support/processes/events-under-faults.ts";
import { until } from "../../support/processes/processes.ts";

test("no event is lost while the target is down and the sender dies", async () => {
  expect((await eventsUnderFaults(4_000)).acknowledged).toBeGreaterThan(100);
}, 180_000);

test("the command watches from its cursor file, tests a webhook and replays", async () => {
  const hook = new WebhookReceiver();
  await hook.start();
  const cluster = await clusterWithRule(2, hook.url);
  try {
    const { url, root } = cluster.node(1);
    const cask = async (...words: string[]) => (await runCask(url, ...words)).result;
    const watch = () => cask("watch", WATCHED, "--no-follow", "--cursor-file", join(root, "../cursor"));
    await watch();
    await fetch(`${url}/files/${WATCHED}/a`, { method: "PUT", body: "1" });
    expect(await watch()).toMatchObject({ type: "created", name: "a" });
    expect(await watch()).toEqual({});
    expect(await cask("events")).toMatchObject({ targets: ["hook"], queues: [{ bucket: WATCHED }] });
    await cask("events", "test", "hook");
    await cask("events", "replay", WATCHED, "--since", "1 hour ago");
    await until("the event, the test and the replay", async () => hook.accepted.length === 3);
  } finally {
    hook.stop();
    await cluster.stop();
  }
}, 180_000);
