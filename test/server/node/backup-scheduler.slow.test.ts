import type { PruningState, RoundResult } from "../../../src/api/schemas/continuous-backup.ts";
import { aboutBackup } from "../../../src/api/status/health/backup-notices.ts";
import { readBackupSetting } from "../../../src/config/backup-setting.ts";
import { Worker } from "../../../src/core/async/worker.ts";
import { BackupScheduler } from "../../../src/server/node/backup/scheduler.ts";
import { stub } from "../../support/fakes/stub.ts";
import { HOUR_MS, Site } from "../../support/sim/backup/site.ts";
import type { NodeRun } from "../../support/sim/node-run.ts";

/** Simulated nodes with `every=1s`, whose rounds succeed unless a test says otherwise. */
async function setUp(count: number) {
  const site = await Site.start(1, count);
  const schedule = (run: NodeRun) => {
    const parts = run["parts"];
    const runner = {
      round: jest.fn(
        async (_isNewTarget: boolean, _pruning?: PruningState): Promise<RoundResult> => ({
          savedUntilMs: site.nowMs,
          blobsSavedUntilMs: site.nowMs,
          snapshotMs: null,
          problem: null,
        }),
      ),
      stop: jest.fn(async () => undefined),
    };
    const setting = readBackupSetting("/backup every=1s");
    const { replicator } = parts.objectLayer;
    const scheduler = new BackupScheduler({
      beforeRound: async () => undefined,
      ...parts,
      setting,
      hasPassword: true,
      runner,
      replicator,
      url: run.uuid,
      view: () => run.cluster.view(),
    });
    new Worker({ ...parts, name: "backup", intervalMs: 250, step: () => scheduler.step().then(() => "idle") }).start();
    return { ...runner, status: () => scheduler.status(), hasSeenKey: () => scheduler.hasSeenKey() };
  };
  type Scheduled = ReturnType<typeof schedule>;
  const [first, second, third] = site.cluster.running().map(schedule) as [Scheduled, Scheduled, Scheduled];
  return { site, first, second, third, schedule, pass: (ms: number) => site.cluster.pass(ms) };
}

test("one node runs the rounds, even a long one, and all nodes show the result", async () => {
  const { first, second, third, pass } = await setUp(3);
  await pass(3_000);
  expect(first.round.mock.calls.map(([isNewTarget]) => isNewTarget)).toEqual([true, false, false]);
  expect(third.status()).toMatchObject({
    runner: "n0",
    saved_until: expect.any(String),
    overdue: false,
    encrypted: true,
  });

  first.round.mockReturnValue(new Promise(() => undefined));
  await pass(20_000);
  expect(third.status()).toMatchObject({ runner: "n0", overdue: true });
  expect(second.round).not.toHaveBeenCalled();
});

test("the next node takes over from a runner that fails, and knows that the target is not new", async () => {
  const { first, second, third, pass } = await setUp(3);
  await pass(2_000);
  first.round.mockRejectedValue(new Error("no route"));
  await pass(3_000);
  expect(third.status()).toMatchObject({ runner: "n0", error: "no route" });
  await pass(12_000);
  expect(third.status()).toMatchObject({ runner: "n1", error: null, overdue: false });
  expect(second.round).toHaveBeenNthCalledWith(1, false, undefined);
  expect(first.stop).toHaveBeenCalledTimes(1);
});

test("the key file counts as seen only while the present runner's last round has succeeded", async () => {
  const { site, first, second, third, pass } = await setUp(3);
  expect(third.hasSeenKey()).toBe(false);
  await pass(2_000);
  expect(third.hasSeenKey()).toBe(true);
  first.round.mockRejectedValueOnce(new Error("the key file is missing"));
  await pass(1_000);
  expect(third.hasSeenKey()).toBe(false);
  await pass(3_000);
  expect(third.hasSeenKey()).toBe(true);

  second.round.mockReturnValue(new Promise(() => undefined));
  site.cluster.kill(site.first, "a crash", Number.POSITIVE_INFINITY);
  await pass(14_000);
  expect(third.status().runner).toBe("n1");
  expect(third.hasSeenKey()).toBe(false);
});

test("the next node takes over from a dead runner", async () => {
  const { site, third, pass } = await setUp(3);
  await pass(2_000);
  site.cluster.kill(site.first, "a crash", Number.POSITIVE_INFINITY);
  await pass(14_000);
  expect(third.status()).toMatchObject({ runner: "n1", overdue: false });
});

test("the next runner learns for how long pruning has not succeeded", async () => {
  const { site, first, second, pass } = await setUp(3);
  const pruning = { succeededMs: 1, obstacle: "a damaged snapshot" };
  first.round.mockResolvedValue({ savedUntilMs: 1, blobsSavedUntilMs: 1, snapshotMs: 1, problem: null, pruning });
  await pass(2_000);
  site.cluster.kill(site.first, "a crash", Number.POSITIVE_INFINITY);
  await pass(14_000);
  expect(second.round).toHaveBeenNthCalledWith(1, false, pruning);
});

test("a backup whose snapshots fail is overdue, although its changes are saved", async () => {
  const { site, first } = await setUp(1);
  await site.cluster.pass(2_000);
  await site.skip(37 * HOUR_MS);
  expect(first.status().lag_seconds).toBeLessThan(3);
  expect(first.status().overdue).toBe(true);
});

test("a backup that has never succeeded is overdue after 15 intervals, despite a restart", async () => {
  const { site, first, schedule, pass } = await setUp(1);
  first.round.mockRejectedValue(new Error("no such bucket"));
  await pass(10_000);
  expect(first.status().overdue).toBe(false);
  site.cluster.kill(site.first, "a restart", 0);
  await site.heal();
  const restarted = schedule(site.first.run as NodeRun);
  restarted.round.mockRejectedValue(new Error("no such bucket"));
  await pass(3_000);
  expect(restarted.status()).toMatchObject({ overdue: true, saved_until: null, encrypted: null });
  const text = "The continuous backup to /backup is not complete yet: no such bucket.";
  expect(aboutBackup(stub({ continuous_backup: restarted.status(), scheduled_backups: [] }))).toEqual([
    { level: "bad", code: "backup_late", summary: text, remedy: null, text },
  ]);
});
