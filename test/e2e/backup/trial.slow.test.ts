import { once } from "node:events";
import { existsSync } from "node:fs";
import { cp, readdir, rename, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { untilSaved } from "../../support/backup/offsite.ts";
import { until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { CASK, Server } from "../../support/takeover/server.ts";

const RULE =
  "<NotificationConfiguration><QueueConfiguration><Queue>arn:minio:sqs::search:webhook</Queue>" +
  "<Event>s3:ObjectCreated:*</Event></QueueConfiguration></NotificationConfiguration>";

const folders = new TemporaryFolders();
let eventsCount = 0;
const webhook = createServer((req, res) => {
  eventsCount++;
  req.resume().on("end", () => res.end());
});

beforeAll(() => once(webhook.listen(0, "127.0.0.1"), "listening"));

afterEach(() => Server.stopAll());

afterAll(async () => {
  webhook.close().closeAllConnections();
  await folders.removeAll();
});

/** Starts a server with a backup to `target`, and waits for its first event. */
async function startProduction(folder: string, target: string) {
  const settings = {
    CASK_BACKUP: `${target} every=1s`,
    CASK_WEBHOOKS: `search=http://127.0.0.1:${(webhook.address() as AddressInfo).port}/`,
  };
  const production = await Server.start(CASK, join(folder, "production"), settings);
  await production.send("PUT /docs");
  await production.send("PUT /docs?notification=", RULE);
  await expectEvent(production, "a");
  return { production, settings };
}

async function expectEvent(server: Server, name: string): Promise<void> {
  eventsCount = 0;
  await server.send(`PUT /docs/${name}`, name);
  await until(`the event of ${name} arrives`, async () => eventsCount > 0);
}

/** `code` is missing if the command has succeeded. */
function statusOf(server: Server): Promise<{ stdout: string; code?: number }> {
  return server.cask("status").catch((failure) => failure);
}

async function untilHeld(trial: Server): Promise<void> {
  await until("the event waits", async () => (await trial.cask("events")).stdout.includes("the backup is held"));
}

test("a restored server sends no event and writes no SQL index until it has taken over the backup", async () => {
  const folder = await folders.make();
  const target = join(folder, "backup");
  const { production, settings } = await startProduction(folder, target);
  await untilSaved(production);
  await production.stop();
  eventsCount = 0;

  const index = join(folder, "index.sqlite");
  const trial = await Server.start(CASK, join(folder, "trial"), { ...settings, CASK_INDEX: index });
  await trial.cask("restore", target);
  await untilHeld(trial);
  expect(eventsCount).toBe(0);
  expect(existsSync(index)).toBe(false);

  await trial.cask("backup", target);
  await until("the event and the index follow", async () => eventsCount > 0 && existsSync(index));
}, 120_000);

test("a server that is restored from a copy of the backup is held once, across a restart, and says so", async () => {
  const folder = await folders.make();
  const target = join(folder, "backup");
  const copy = join(folder, "copy");
  const { production, settings } = await startProduction(folder, target);
  await untilSaved(production);
  await production.stop();
  await rename(target, copy);
  eventsCount = 0;

  const restored = await Server.start(CASK, join(folder, "trial"), settings);
  await restored.cask("restore", copy);
  await untilSaved(restored);
  await restored.stop();
  const trial = await Server.start(CASK, join(folder, "trial"), settings);
  await untilHeld(trial);
  expect(eventsCount).toBe(0);
  const status = await statusOf(trial);
  expect(status.code).toBe(1);
  expect(status.stdout).toContain('run "cask backup TARGET" once');

  await trial.cask("backup", target);
  await until("the event follows", async () => eventsCount > 0);
  await trial.cask("restore", copy);
  await expectEvent(trial, "b");
}, 120_000);

test("a clone with another secret saves nothing and sends no event until an operator backs it up", async () => {
  const folder = await folders.make();
  const target = join(folder, "backup");
  const { production, settings } = await startProduction(folder, target);
  await untilSaved(production);
  await production.stop();
  const savedFiles = await readdir(target, { recursive: true });
  await cp(join(folder, "production"), join(folder, "clone"), { recursive: true });
  eventsCount = 0;

  const clone = await Server.start(CASK, join(folder, "clone"), {
    ...settings,
    CASK_CLUSTER_SECRET: "for staging only",
  });
  await clone.send("PUT /docs/a", "test data");
  await untilHeld(clone);
  await until("a round is refused", async () => (await statusOf(clone)).stdout.includes("nothing is saved"));
  expect((await statusOf(clone)).code).toBe(1);
  expect(eventsCount).toBe(0);
  expect(await readdir(target, { recursive: true })).toEqual(savedFiles);

  await clone.cask("backup", target);
  await until("the event follows", async () => eventsCount > 0);
  await untilSaved(clone);
}, 120_000);

test("the backup and the events go on through a rotation of the cluster secret", async () => {
  const folder = await folders.make();
  const { production, settings } = await startProduction(folder, join(folder, "backup"));
  await untilSaved(production);
  await production.stop();
  const generated = (await production.cask("secret", join(folder, "production"))).stdout.trim();

  for (const old of [{ CASK_CLUSTER_SECRET_OLD: generated }, {}]) {
    const secrets = { CASK_CLUSTER_SECRET: "the next secret", ...old };
    const server = await Server.start(CASK, join(folder, "production"), { ...settings, ...secrets });
    await expectEvent(server, "b");
    await untilSaved(server);
    await server.stop();
  }
}, 120_000);

test("a new server sends events although its backup target is unusable", async () => {
  const folder = await folders.make();
  await writeFile(join(folder, "file"), "");
  await startProduction(folder, join(folder, "file", "backup"));
  expect(eventsCount).toBeGreaterThan(0);
}, 120_000);

test("production sends events although a clone of its drive has taken over the backup", async () => {
  const folder = await folders.make();
  const { production, settings } = await startProduction(folder, join(folder, "backup"));
  await untilSaved(production);
  await production.stop();
  await cp(join(folder, "production"), join(folder, "clone"), { recursive: true });
  const clone = await Server.start(CASK, join(folder, "clone"), settings);
  await expectEvent(clone, "b");
  await untilSaved(clone);

  const restarted = await Server.start(CASK, join(folder, "production"), settings);
  await until("one of the two gives way", async () => {
    for (const server of [restarted, clone]) await server.send("PUT /docs/busy", "busy");
    const answers = await Promise.all([statusOf(restarted), statusOf(clone)]);
    return answers.some(({ stdout }) => stdout.includes("nothing is saved"));
  });
  for (const server of [restarted, clone]) expect((await statusOf(server)).stdout).not.toContain("no events");
  await clone.stop();
  await expectEvent(restarted, "c");
}, 120_000);
