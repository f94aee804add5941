import { hash } from "node:crypto";
import { aboutBackup } from "../../../src/api/status/health/backup-notices.ts";
import { MemoryTarget } from "../../support/backup/memory-target.ts";
import { stub } from "../../support/fakes/stub.ts";
import { BackupProcess } from "../../support/sim/backup/backup-process.ts";
import { Clients } from "../../support/sim/backup/clients.ts";
import { restorable, valuesIn } from "../../support/sim/backup/judge.ts";
import { DAY_MS, Site } from "../../support/sim/backup/site.ts";

const SECOND_WRITER = /^(?!.*restore).*a second writer.*--accept-loss/;

function serverOn(site: Site, target: MemoryTarget) {
  const clients = new Clients(site);
  let process = new BackupProcess(site, site.first, target);
  return {
    site,
    clients,
    /** Returns what the status would say. */
    round: (isNewTarget = false) =>
      process.rounds.run(isNewTarget).then(
        ({ problem }) => problem,
        (error: Error) => error.message,
      ),
    backUp: (...args: Parameters<BackupProcess["backUp"]>) => process.backUp(...args),
    async restart() {
      site.cluster.kill(site.first, "a restart", 0);
      await site.heal();
      await clients.put("later", "after a restart");
      process = new BackupProcess(site, site.first, target);
    },
  };
}

/** Production has a backup. Its clone has changed an object, but has not run a round yet. */
async function setUp() {
  const target = new MemoryTarget();
  const production = serverOn(await Site.start(1, 1), target);
  await production.clients.begin();
  await production.clients.put("docs", "a", "real");
  await production.round(true);

  const site = await Site.start(2, 1, { spareSeriesCount: 20 });
  site.cluster.kill(site.first, "for the copy", 0);
  site.first.disk.metastore = production.site.first.run?.copyOfDirectory();
  await site.heal();
  await site.skip(60_000);
  await production.site.skip(120_000);
  const clone = serverOn(site, target);
  await clone.clients.put("docs", "a", "test");
  const hasRealObject = async () => valuesIn((await restorable(target)).lines).get("docs/a") === hash("sha256", "real");
  return { target, production, clone, hasRealObject };
}

test.each(["idle", "busy", "ahead of the copy"])(
  "both sides report a clone while production is %s, and only production goes on",
  async (state) => {
    const { target, production, clone, hasRealObject } = await setUp();
    if (state === "ahead of the copy") await production.clients.put("docs", "b").then(() => production.round());
    await clone.round();
    expect(await hasRealObject()).toBe(false);
    if (state === "busy") await production.clients.put("docs", "b");
    if (state === "idle") await production.round();
    expect(await production.round()).toMatch(SECOND_WRITER);
    expect(await hasRealObject()).toBe(true);

    const files = new Map(target.files);
    expect(await clone.round()).toMatch(SECOND_WRITER);
    await clone.restart();
    expect(await clone.round()).toMatch(SECOND_WRITER);
    expect(target.files).toEqual(files);

    await production.restart();
    await production.site.skip(DAY_MS);
    expect(await production.round()).toMatch(SECOND_WRITER);
    await production.backUp({ acceptsLoss: true });
    expect(await production.round()).toBeNull();
  },
);

test("a clone that goes on running does not take the backup over when the warning is ended", async () => {
  const { production, clone, hasRealObject } = await setUp();
  for (const server of [clone, production, production, clone]) await server.round();
  await production.backUp({ acceptsLoss: true });
  for (const server of [production, clone, production, production]) await server.round();
  expect(await clone.round()).toContain("nothing is saved");
  expect(await hasRealObject()).toBe(true);
});

test.each(["a round", "a job"])("%s reports a clone that has come and gone while production was down", async (kind) => {
  const { production, clone } = await setUp();
  await production.restart();
  await production.round();
  await clone.backUp();
  await production.restart();
  const notes: (string | null)[] = [];
  if (kind === "a round") notes.push(await production.round());
  else await production.backUp({ onNote: (text) => notes.push(text) });
  expect(notes).toEqual([expect.stringMatching(SECOND_WRITER)]);
});

test("a job reports a clone whose job has saved everything that the backup had", async () => {
  const { production, clone } = await setUp();
  await clone.backUp();
  expect(await production.backUp({ label: "/backup", everySeconds: 86_400 })).toMatchObject({ secondWriter: true });
  const { site } = production;
  const status = await site.ask(site.first, async ({ objects: { backups } }) => ({
    last_backup: backups.last(),
    scheduled_backups: backups.schedules.list(),
  }));
  expect(aboutBackup(stub(status)).map(({ text }) => text)).toEqual([expect.stringMatching(SECOND_WRITER)]);
});

test("a rollback is no second writer, even if the lost history has restarts", async () => {
  const { production } = await setUp();
  const { site } = production;
  const copy = site.first.run?.copyOfDirectory();
  await production.restart();
  await production.round();
  site.cluster.kill(site.first, "for the copy", 0);
  site.first.disk.metastore = copy;
  await site.heal();
  expect(await production.round()).toContain("put back from a copy");
  await production.restart();
  expect(await production.round()).toContain("put back from a copy");
});

test("restarts and overlapping runners on other nodes are no second writer", async () => {
  const target = new MemoryTarget();
  const site = await Site.start(1, 3);
  const clients = new Clients(site);
  await clients.begin();
  const first = new BackupProcess(site, site.first, target);
  await first.rounds.run(true);
  for (const host of site.hosts.slice(1)) {
    site.cluster.kill(host, "a restart", 0);
    await site.heal();
    const other = new BackupProcess(site, host, target);
    await clients.put("docs", host.uuid);
    expect((await other.rounds.run(false)).problem).toBeNull();
    expect((await first.rounds.run(false)).problem).toBeNull();
    await other.backUp();
    expect((await first.rounds.run(false)).problem).toBeNull();
  }
});

test("if lost hardware returns after a recovery, each cluster reports the other, until one is switched off", async () => {
  const target = new MemoryTarget();
  const lost = serverOn(await Site.start(1, 1), target);
  await lost.clients.begin();
  await lost.round(true);
  const recovered = serverOn(await Site.start(2, 1), target);
  await recovered.site.skip(DAY_MS);
  await recovered.clients.begin();
  await recovered.backUp();
  expect(await recovered.round()).toBeNull();

  await lost.site.skip(DAY_MS + 60_000);
  expect(await lost.round()).toContain("a cluster that was restored from this one");
  await recovered.round(); // it is the turn of the change files
  expect(await recovered.round()).toContain("the cluster from which this one was restored");
  await expect(restorable(target)).rejects.toThrow(/several clusters.*, restored from 20/s);
  await recovered.site.skip(3 * DAY_MS);
  expect(await recovered.round()).toBeNull();
});
