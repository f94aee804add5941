import { hash } from "node:crypto";
import { gunzipSync, gzipSync } from "node:zlib";
import type { PruningState } from "../../../src/api/schemas/continuous-backup.ts";
import { newestIntactChain } from "../../../src/cli/backup/changes/chain.ts";
import { listChanges } from "../../../src/cli/backup/changes/change-file.ts";
import { checkBackup } from "../../../src/cli/backup/check.ts";
import { removeOld } from "../../../src/cli/backup/pruning/keep.ts";
import { BLOBS_MARKER, FORMAT_MARKER, listSnapshots, snapshotMs } from "../../../src/cli/backup/snapshot.ts";
import { findSnapshotWithBlob } from "../../../src/cli/backup/snapshots/find-blob.ts";
import { TargetFull } from "../../../src/cli/backup/targets/full-target.ts";
import { CaskError } from "../../../src/core/errors.ts";
import { keyOfHex } from "../../../src/core/key.ts";
import { MemoryTarget } from "../../support/backup/memory-target.ts";
import { BackupProcess } from "../../support/sim/backup/backup-process.ts";
import { Clients } from "../../support/sim/backup/clients.ts";
import { assertEqualsFreshSnapshot, blobsIn, restorable, valuesIn } from "../../support/sim/backup/judge.ts";
import { DAY_MS, HOUR_MS, Site } from "../../support/sim/backup/site.ts";
import type { Host } from "../../support/sim/sim-cluster.ts";

const NOW = { atMs: Number.POSITIVE_INFINITY };
const sha1 = (text: string) => hash("sha1", text);
const sha256 = (text: string) => hash("sha256", text);

/** A simulated node, which has not run a round yet. */
async function newServer(target = new MemoryTarget(), seed = 1, nodesCount = 1) {
  const site = await Site.start(seed, nodesCount);
  const newProcess = () => new BackupProcess(site, site.first, target);
  const runner = newProcess();
  return {
    ...{ site, target, runner, newProcess },
    clients: new Clients(site),
    round: () => runner.rounds.run(false),
    saved: async (query = {}) => valuesIn((await restorable(target, query)).lines),
    blobs: async (query = {}) => blobsIn((await restorable(target, query)).lines),
    paths: (folder: string) => [...target.files.keys()].filter((path) => path.startsWith(folder)).sort(),
  };
}

/** A node whose twelve objects are in its first snapshot. */
async function setUp(nodesCount = 1) {
  const server = await newServer(new MemoryTarget(), 1, nodesCount);
  await server.clients.begin();
  await server.runner.rounds.run(true);
  return server;
}

/** Lets something happen when a process next reaches a point. */
function interrupt(process: BackupProcess, wanted: string, event: () => Promise<unknown>): void {
  process.onPoint = async (point) => {
    if (point !== wanted) return;
    process.onPoint = async () => undefined;
    await event();
  };
}

const failTarget = () => Promise.reject(new CaskError("STORAGE_FAILED", "the target has failed"));

describe("a round", () => {
  test("costs one request while idle, and otherwise nine and two for each new content", async () => {
    const { clients, runner, round } = await setUp();
    runner.requests.length = 0;
    await round();
    expect(runner.requests.splice(0)).toEqual(["list snapshots/"]);
    await round();
    expect(runner.requests.splice(0)).toEqual([expect.stringMatching(/^list changes/)]);
    for (let i = 0; i < 10; i++) await clients.put("docs", `new/${i}`);
    await round();
    expect(runner.requests).toHaveLength(9 + 2 * 10);
  });

  test("asks the target only about new versions, also after a new snapshot", async () => {
    const { clients, runner, round } = await setUp();
    for (let i = 0; i < 5; i++) await clients.put("locked", "a");
    for (const save of [round, () => runner.backUp()]) {
      await save();
      runner.requests.length = 0;
      await clients.put("locked", "a").then(round);
      expect(runner.requests.filter((request) => request.startsWith("exists contents"))).toHaveLength(1);
    }
  });

  test("does not ask the node again for the parts of a saved version", async () => {
    const { site, target, clients, runner, round } = await setUp();
    await clients.putInParts("a").then(round);
    runner.isDataUnreadable = true;
    expect((await clients.tag("docs", "a").then(round)).problem).toBeNull();
    await assertEqualsFreshSnapshot(site, target);
  });

  test("says what is left to send", async () => {
    const { clients, runner, round } = await setUp();
    runner.isTargetFull = true;
    await expect(clients.put("docs", "a", "12345").then(round)).rejects.toThrow("full");
    expect(runner.rounds.backlog.bytes).toBe(5);
    runner.isTargetFull = false;
    await round();
    expect(runner.rounds.backlog).toEqual({ bytes: 0, blobs: 0 });
  });

  test("prunes after a failure, but keeps what an earlier process has sent", async () => {
    const { site, target, clients, runner, newProcess, round, paths } = await setUp();
    await round();
    for (let day = 0; day < 4; day++) await site.skip(DAY_MS).then(() => runner.backUp());
    await clients.put("docs", "a", "sent");
    interrupt(runner, "before put changes", async () => {
      runner.isKilled = true;
    });
    await expect(round()).rejects.toThrow("killed");
    await site.skip(HOUR_MS / 2);
    const restarted = newProcess();
    interrupt(restarted, "before put locks", failTarget);
    await expect(restarted.rounds.run(false)).rejects.toThrow("has failed");
    expect(await listSnapshots(target)).toHaveLength(2);
    expect(paths("contents/")).toContainEqual(expect.stringContaining(sha256("sent")));
  });

  test("saves changes and blobs while the daily snapshot is being written", async () => {
    const { site, target, clients, runner, round, blobs } = await setUp();
    site.first.run?.worker("removal").pause(); // purged rows would force a snapshot
    interrupt(runner, "before put snapshots", () => runner.delayChore());
    await site.skip(DAY_MS).then(round);
    await clients.postBlob("meanwhile");
    expect(await clients.put("docs", "a").then(round)).toMatchObject({
      savedUntilMs: expect.any(Number),
      problem: null,
    });
    await runner.finishChore();
    expect(await listSnapshots(target)).toHaveLength(2);
    await assertEqualsFreshSnapshot(site, target);
    expect(await blobs()).toEqual(new Set([sha1("meanwhile")]));
  });

  test("saves a content again that pruning is about to delete", async () => {
    const { site, target, clients, runner, round } = await setUp();
    await clients.put("docs", "a", "recurring").then(round);
    await clients.remove("docs", "a");
    for (let day = 0; day < 4; day++) await site.skip(DAY_MS).then(() => runner.backUp());
    interrupt(runner, "after list contents", () => runner.delayChore());
    await round();
    await clients.put("docs", "b", "recurring").then(round).then(round);
    await runner.finishChore();
    await assertEqualsFreshSnapshot(site, target);
  });

  test("reads an older snapshot once for a rollover and its pruning", async () => {
    const { site, runner, round, paths } = await setUp();
    await site.skip(DAY_MS).then(() => runner.backUp());
    await site
      .skip(DAY_MS / 2)
      .then(() => runner.backUp())
      .then(round);
    const older = paths("snapshots/")[1];
    runner.requests.length = 0;
    await site.skip(DAY_MS).then(round);
    expect(runner.requests.filter((request) => request === `get ${older}`)).toHaveLength(1);
  });

  test("begins a new chain after 60 files", async () => {
    const { site, target, clients, round } = await setUp();
    for (let i = 0; i < 61; i++) await clients.put("docs", `new/${i % 7}`).then(round);
    const [snapshot = ""] = await listSnapshots(target);
    const files = await listChanges(target, snapshot);
    expect(await newestIntactChain(target, files.slice(0, 60))).toHaveLength(60);
    expect(await newestIntactChain(target, files)).toHaveLength(2);
    await assertEqualsFreshSnapshot(site, target);
  }, 60_000);

  test("gives unchanged objects their versions when versioning is enabled", async () => {
    const { site, target, clients, round } = await setUp();
    await clients.configure("later", { versioning: "Enabled" }).then(round);
    await assertEqualsFreshSnapshot(site, target);
  });

  test("saves a change again that an overlapping round of another runner lacks", async () => {
    const { clients, runner, newProcess, round, saved } = await setUp();
    await clients.put("docs", "a", "first");
    interrupt(runner, "after list changes", async () =>
      interrupt(runner, "before listing", async () => {
        await newProcess().rounds.run(false);
        await clients.put("docs", "a", "second");
      }),
    );
    await round().then(round);
    expect((await saved()).get("docs/a")).toBe(sha256("second"));
  });

  test("supersedes a file whose write failed but took effect, even if its change was undone", async () => {
    const { clients, runner, round, saved } = await setUp();
    await clients.setBucketTag("red").then(round);
    await clients.setBucketTag("blue");
    interrupt(runner, "after put changes", failTarget);
    await expect(round()).rejects.toThrow("has failed");
    await clients.setBucketTag("red").then(round);
    expect((await saved()).get("tags of docs")).toBe("red");
  });

  test("stays the newest after the clock has gone back", async () => {
    const { site, clients, round, saved } = await setUp();
    await site.skip(2 * HOUR_MS);
    await clients.put("docs", "a", "first").then(round);
    await site.skip(-HOUR_MS);
    await clients.put("docs", "a", "second").then(round);
    expect((await saved()).get("docs/a")).toBe(sha256("second"));
  });

  test("keeps the saved version of an unreadable object, also after a restart, and tries again", async () => {
    const { clients, newProcess, round, saved } = await setUp();
    await clients.put("docs", "a", "first").then(round);
    await clients.put("docs", "a", "second");
    await clients.remove("docs", "lasting/1");
    const restarted = newProcess();
    restarted.isDataUnreadable = true;
    expect(await restarted.rounds.run(false)).toMatchObject({
      savedUntilMs: null,
      problem: expect.stringContaining("1 object could not"),
    });
    expect((await saved()).get("docs/a")).toBe(sha256("first"));
    expect((await saved()).has("docs/lasting/1")).toBe(false);

    restarted.isDataUnreadable = false;
    expect(await restarted.rounds.run(false)).toMatchObject({ savedUntilMs: expect.any(Number), problem: null });
    expect((await saved()).get("docs/a")).toBe(sha256("second"));
  });

  test("reads no saved version again, after a restart or for a snapshot", async () => {
    const { clients, newProcess, round, saved } = await setUp();
    await clients.put("docs", "a", "first").then(round);
    const restarted = newProcess();
    restarted.isDataUnreadable = true;
    expect(await restarted.rounds.run(false)).toMatchObject({ problem: null });
    expect(await restarted.backUp()).toMatchObject({ problems: 0 });
    expect((await saved()).get("docs/a")).toBe(sha256("first"));
  });

  test("keeps the version of an unreadable object that another runner has saved", async () => {
    const { clients, runner, newProcess, round, saved } = await setUp();
    await clients.put("docs", "a", "first");
    await newProcess().rounds.run(false);
    runner.isDataUnreadable = true;
    await clients.put("docs", "a", "second").then(round);
    expect((await saved()).get("docs/a")).toBe(sha256("first"));
  });

  test("makes a snapshot if the row of an unsaved deletion is purged", async () => {
    const { site, target, clients, round } = await setUp();
    await clients.remove("docs", "lasting/1");
    for (let i = 0; i < 3; i++) await site.skip(2 * HOUR_MS);
    await round();
    expect(await listSnapshots(target)).toHaveLength(2);
    await assertEqualsFreshSnapshot(site, target);
  });

  test.each(["a round", "a manual backup"])(
    "keeps and names the state that a rollback of the disks has lost, if %s comes first",
    async (first) => {
      const { site, target, clients, runner, round, saved } = await setUp();
      const copy = site.first.run?.copyOfDirectory();
      await clients.put("docs", "undone").then(round);
      site.cluster.kill(site.first, "for the copy", 0);
      site.first.disk.metastore = copy;
      await site.heal();
      if (first === "a manual backup") await runner.backUp();
      await round();
      await assertEqualsFreshSnapshot(site, target);

      for (let day = 0; day < 4; day++) await site.skip(DAY_MS).then(round);
      const [advice = "?", wanted, time = ""] =
        /--snapshot (\S+) --at (\S+Z)/.exec((await round()).problem ?? "") ?? [];
      expect((await saved({ wanted, atMs: Date.parse(time) })).has("docs/undone")).toBe(true);
      const onNote = jest.fn();
      await saved({ onNote });
      expect(onNote).toHaveBeenCalledWith(expect.stringContaining(advice));
      await runner.backUp({ acceptsLoss: true });
      expect((await round()).problem).toBeNull();
    },
  );

  test("notices a rollback to before a snapshot that has no change file yet", async () => {
    const { site, clients, runner, round } = await setUp();
    const copy = site.first.run?.copyOfDirectory();
    await clients.put("docs", "undone");
    const { snapshot } = await runner.backUp();
    site.cluster.kill(site.first, "for the copy", 0);
    site.first.disk.metastore = copy;
    expect((await site.heal().then(round)).problem).toContain(`--snapshot ${snapshot}`);
  });

  test("builds neither on a chain that has lost a file, nor after a restart on a damaged snapshot", async () => {
    const { site, target, clients, newProcess, round, paths } = await setUp();
    for (const name of ["a", "b"]) await clients.put("docs", name).then(round);
    target.files.delete(paths("changes/").at(-2) as string);
    await clients.put("docs", "c").then(round);
    await assertEqualsFreshSnapshot(site, target);

    const [snapshot = ""] = paths("snapshots/");
    target.files.set(snapshot, gzipSync(String(gunzipSync(target.files.get(snapshot) as Buffer)).replace(/.*\n$/, "")));
    await newProcess().rounds.run(false);
    await assertEqualsFreshSnapshot(site, target);
  });

  test("prunes a full target", async () => {
    const { site, target, clients, runner, round } = await setUp();
    for (let day = 0; day < 4; day++) await site.skip(DAY_MS).then(() => runner.backUp());
    runner.isTargetFull = true;
    await expect(clients.put("docs", "a").then(round)).rejects.toThrow("full");
    expect(await listSnapshots(target)).toHaveLength(2);
  });

  test("says what helps if a full target refuses the lock", async () => {
    const { target, clients, round } = await setUp();
    target.put = () => Promise.reject(new TargetFull("no room"));
    await expect(clients.put("docs", "a").then(round)).rejects.toThrow("no room. Raise the target's quota");
  });

  test("reports nothing as saved while the snapshot lacks an object, and soon repeats that", async () => {
    const { site, clients, runner, round } = await setUp();
    await clients.put("docs", "a");
    runner.isDataUnreadable = true;
    await runner.backUp();
    runner.isDataUnreadable = false;
    expect((await round()).savedUntilMs).toBeNull();
    expect((await site.skip(5 * 60_000).then(round)).savedUntilMs).not.toBeNull();
  });

  test("goes on saving changes if the daily snapshot fails, and repeats that an hour later", async () => {
    const { site, target, clients, runner, round, saved } = await setUp();
    site.first.run?.worker("removal").pause(); // purged rows would force a snapshot
    await site.skip(DAY_MS);
    interrupt(runner, "before put snapshots", failTarget);
    await round();
    expect((await clients.put("docs", "a").then(round)).problem).toContain("a new snapshot failed");
    expect((await saved()).has("docs/a")).toBe(true);
    expect((await site.skip(HOUR_MS).then(round)).problem).toBeNull();
    expect(await listSnapshots(target)).toHaveLength(2);
  });

  test("says that an old loss holds the pruning, after new objects have ended its warning", async () => {
    const { site, clients, runner, round } = await setUp();
    for (let i = 0; i < 10; i++) await clients.remove(i % 2 ? "docs" : "later", `lasting/${i}`);
    expect((await site.skip(DAY_MS).then(round)).hasLoss).toBe(true);
    await clients.begin();
    expect((await site.skip(DAY_MS).then(round)).problem).toBeNull();
    expect(await site.skip(DAY_MS).then(round)).toMatchObject({
      hasLoss: false,
      problem: expect.stringContaining('run "cask backup /backup --accept-loss"'),
    });
    await runner.backUp({ acceptsLoss: true });
    expect((await round()).problem).toBeNull();
  });

  test.each([
    ["a failing target", () => failTarget()],
    ["a rule", () => Promise.reject(new CaskError("PRECONDITION_FAILED", "a backup is running"))],
  ])("warns when %s has held pruning for two days, also after a restart", async (_reason, refuse) => {
    const { site, target, newProcess, round } = await setUp();
    for (let day = 0; day < 2; day++) await site.skip(DAY_MS + HOUR_MS).then(round);
    const put = target.put.bind(target);
    const refusing = jest
      .spyOn(target, "put")
      .mockImplementation((path, chunks) => (path.startsWith("locks/removal") ? refuse() : put(path, chunks)));
    const { problem, pruning } = await site.skip(DAY_MS + HOUR_MS).then(round);
    expect(problem).toBeNull();
    expect((await newProcess().rounds.run(false, pruning)).problem).toBeNull();

    await site.skip(DAY_MS + HOUR_MS);
    const restarted = newProcess();
    const warning = /^pruning has not succeeded for two days.*(has failed|is running)$/;
    expect((await restarted.rounds.run(false, pruning)).problem).toMatch(warning);
    refusing.mockRestore();
    await site.skip(HOUR_MS);
    expect((await restarted.rounds.run(false)).problem).toBeNull();
  });

  test("warns when each attempt to prune has been interrupted for two days", async () => {
    const { site, runner, newProcess } = await setUp();
    for (let day = 0; day < 3; day++) await site.skip(DAY_MS).then(() => runner.backUp());
    const roundWithoutEnd = (pruning?: PruningState) => {
      const process = newProcess();
      interrupt(process, "after list contents", () => process.delayChore());
      return process.rounds.run(false, pruning);
    };
    const { problem, pruning } = await roundWithoutEnd();
    expect(problem).toBeNull();
    await site.skip(2 * DAY_MS).then(() => runner.backUp());
    expect((await roundWithoutEnd(pruning)).problem).toMatch(/not succeeded for two days.*has not finished/);
  });

  test("advises no restore to a cluster that has saved to the target, even if only another's snapshots are left", async () => {
    const { target } = await setUp();
    const { round } = await newServer(target, 2);
    await expect(round()).rejects.toThrow(/this cluster's snapshots are gone(?!.*cask restore)/);
  });

  test("writes nothing to another cluster's target, nor to an empty one that held its backup", async () => {
    const { target, round } = await setUp();
    const before = new Map(target.files);
    expect(before.has(FORMAT_MARKER)).toBe(true);
    const { runner } = await newServer(target, 2);
    await expect(runner.rounds.run(true)).rejects.toThrow('run "cask restore /backup --keys"');
    expect(target.files).toEqual(before);

    target.files.clear();
    await expect(round()).rejects.toThrow("Mount its disk");
    expect(target.files.size).toBe(0);
  });
});

describe("blobs stored by hash", () => {
  test("are saved by the next round, through whichever node they came, and found by their time or hash", async () => {
    const { site, target, clients, round, blobs } = await setUp(3);
    expect(target.files.has(BLOBS_MARKER)).toBe(false);
    for (const host of site.hosts) await clients.postBlob(host.uuid, host);
    const { savedUntilMs, blobsSavedUntilMs } = await round();
    expect(blobsSavedUntilMs).toBe(savedUntilMs);
    expect(Date.parse((await restorable(target)).changesUntil ?? "")).toBe(savedUntilMs);
    await clients.postBlob("later").then(round);
    expect(await blobs({ atMs: savedUntilMs })).toEqual(new Set(site.hosts.map(({ uuid }) => sha1(uuid))));
    expect(target.files.has(BLOBS_MARKER)).toBe(true);
    const { snapshot, atMs } = await findSnapshotWithBlob(target, keyOfHex(sha1("later")), {
      wanted: "",
      onNote: jest.fn(),
    });
    expect(await blobs({ wanted: snapshot, atMs })).toContain(sha1("later"));
  });

  test("don't delay the changes of objects, and survive a pruning while they wait for their list", async () => {
    const { site, clients, runner, round, blobs, paths } = await setUp();
    const { blobsSavedUntilMs } = await round();
    for (let day = 0; day < 3; day++) await site.skip(DAY_MS).then(() => runner.backUp());
    const waiting = new Set(["before put blobs", "after list contents"]);
    const resumed = Promise.withResolvers<void>();
    runner.onPoint = async (point) => {
      if (waiting.delete(point)) await Promise.race([runner.delayChore(), resumed.promise]);
    };
    await clients.postBlob("large").then(round);
    const result = await clients.put("docs", "a", "urgent").then(round);
    expect(result).toMatchObject({ savedUntilMs: expect.any(Number), blobsSavedUntilMs, problem: null });
    expect(waiting.size).toBe(0);
    resumed.resolve();
    await runner.finishChore();
    expect(await blobs()).toContain(sha1("large"));
    for (const name of [sha1("large"), sha256("urgent")]) expect(paths("contents/").join()).toContain(name);
  });

  test("survive a pruning that a later round starts while they wait for their list", async () => {
    const { site, target, clients, runner, round, paths } = await setUp();
    for (let day = 0; day < 3; day++) await site.skip(DAY_MS).then(() => runner.backUp());
    // A pruning that fails is repeated after an hour.
    jest.spyOn(target, "delete").mockImplementation(async (path) => {
      if (path.startsWith("snapshots/")) await failTarget();
      target.files.delete(path);
    });
    await round();
    jest.restoreAllMocks();
    await site.skip(HOUR_MS - 60_000);
    interrupt(runner, "before put blobs", () => runner.delayChore());
    await clients.postBlob("large").then(round);
    expect(await listSnapshots(target)).toHaveLength(4);
    await site.skip(60_000).then(round);
    expect(await listSnapshots(target)).toHaveLength(2);
    await runner.finishChore();
    expect(paths("contents/").join()).toContain(sha1("large"));
  });

  test("don't keep pruning from freeing space if some are being sent whenever a round begins", async () => {
    const { site, clients, runner, newProcess, round, paths } = await setUp();
    runner.onPoint = async (point) => {
      if (point === "before put changes") await runner.finishChore();
      if (point === "after put blobs") await runner.delayChore();
    };
    await clients.put("docs", "a", "brief");
    await clients.postBlob("first").then(round);
    await clients.remove("docs", "a");
    for (let day = 0; day < 4; day++) await site.skip(DAY_MS).then(() => newProcess().backUp());
    expect(paths("contents/").join()).toContain(sha256("brief"));
    await clients.postBlob("second").then(round);
    await runner.finishChore();
    expect(paths("contents/").join()).not.toContain(sha256("brief"));
  });

  test("that are unreadable are reported together with a loss", async () => {
    const { clients, runner, round } = await setUp();
    await clients.put("docs", "large", "x".repeat(10_000)).then(() => runner.backUp());
    await clients.remove("docs", "large").then(() => runner.backUp());
    runner.isDataUnreadable = true;
    expect((await clients.postBlob("a").then(round)).problem).toMatch(/1 blob could not be read.*--accept-loss/);
  });

  test("are reported while their sending hangs, and after a failure until a slow retry has succeeded", async () => {
    const { site, clients, runner, round } = await setUp();
    interrupt(runner, "before put blobs", () => runner.delayChore().then(failTarget));
    await clients.postBlob("a").then(round).then(round);
    expect((await site.skip(HOUR_MS / 4).then(round)).problem).toContain("has stalled");
    await runner.finishChore();
    await expect(round()).rejects.toThrow("has failed");
    interrupt(runner, "before put blobs", () => runner.delayChore());
    expect((await round()).problem).toContain("has failed");
    await runner.finishChore();
    expect((await round()).problem).toBeNull();
  });

  test("are saved by the first round after an outage that began while they were being sent", async () => {
    const { clients, runner, round, blobs } = await setUp();
    interrupt(runner, "before put blobs", () => runner.delayChore().then(failTarget));
    await clients.postBlob("a").then(round);
    await runner.finishChore();
    interrupt(runner, "after list snapshots", failTarget);
    await expect(round()).rejects.toThrow("has failed");
    expect((await round()).problem).toBeNull();
    expect(await blobs()).toContain(sha1("a"));
  });

  test("catch up in one round if the result of a slow search is outdated when it arrives", async () => {
    const { site, newProcess } = await setUp();
    const restarted = newProcess();
    interrupt(restarted, "after list blobs", () => restarted.delayChore());
    expect((await restarted.rounds.run(false)).blobsSavedUntilMs).toBeNull();
    await restarted.finishChore();
    await site.skip(HOUR_MS);
    await newProcess().backUp({ acceptsLoss: true }); // calls for another search
    const { savedUntilMs, blobsSavedUntilMs } = await restarted.rounds.run(false);
    expect(savedUntilMs).not.toBeNull();
    expect(blobsSavedUntilMs).toBe(savedUntilMs);
  });

  test("of another cluster stay if pruning fails to read its snapshot once", async () => {
    const { target, clients, round, paths } = await setUp();
    await clients.postBlob("kept").then(round);
    const other = await newServer(target, 2);
    await other.clients.begin();
    const { snapshot } = await other.site.skip(DAY_MS).then(() => other.runner.backUp());
    jest.spyOn(target, "get").mockImplementationOnce(failTarget);
    const pruning = removeOld(target, [{ count: 1, unit: "d" }], { after: snapshot, clock: other.site.clock });
    await expect(pruning).rejects.toThrow("the target has failed");
    expect(paths("blobs/")).toHaveLength(1);
  });

  test("keep their list while it belongs to the last state before a loss", async () => {
    const { site, clients, round, paths } = await setUp();
    await clients.put("docs", "large", "x".repeat(10_000));
    await site.skip(DAY_MS + HOUR_MS).then(round);
    await clients.postBlob("last").then(round);
    await clients.remove("docs", "large");
    for (let day = 0; day < 5; day++) await site.skip(DAY_MS + HOUR_MS).then(round);
    expect(paths("blobs/")).toHaveLength(1);
  });

  test("are found among the replicas if their node has died", async () => {
    const { site, clients, round, blobs } = await setUp(3);
    const host = site.hosts[2] as Host;
    await clients.postBlob("orphan", host);
    site.cluster.kill(host, "a crash", Number.POSITIVE_INFINITY);
    const { savedUntilMs, blobsSavedUntilMs } = await site.skip(60_000).then(round);
    expect(blobsSavedUntilMs).toBe(savedUntilMs);
    expect(await blobs()).toContain(sha1("orphan"));
  });

  test("don't count as saved while one is unreadable", async () => {
    const { clients, runner, round, blobs } = await setUp();
    const { blobsSavedUntilMs } = await round();
    runner.isDataUnreadable = true;
    const problem = expect.stringContaining("1 blob could not be read");
    expect(await clients.postBlob("a").then(round)).toMatchObject({ blobsSavedUntilMs, problem });
    runner.isDataUnreadable = false;
    expect((await round()).problem).toBeNull();
    expect(await blobs()).toContain(sha1("a"));
  });

  test("stay in the backup if the cluster loses them before the next snapshot", async () => {
    const { site, clients, round, blobs, paths } = await setUp();
    await clients.postBlob("lost").then(round);
    await site.ask(site.first, ({ localPeer }) => localPeer.remove(keyOfHex(sha1("lost"))));
    for (let day = 0; day < 4; day++) await site.skip(DAY_MS + HOUR_MS).then(round);
    expect(paths("blobs/")).toEqual([]);
    expect(await blobs()).toContain(sha1("lost"));
  });

  test.each(["missing", "damaged"])("in a %s list are reported, and saved again after a restart", async (state) => {
    const { target, clients, newProcess, round, blobs, paths } = await setUp();
    for (const text of ["a", "b"]) await clients.postBlob(text).then(round);
    const [path = ""] = paths("blobs/");
    if (state === "missing") target.files.delete(path);
    else target.files.set(path, Buffer.from("garbage"));
    const onDamaged = jest.fn();
    expect(await blobs({ onDamaged })).toEqual(new Set([sha1("b")]));
    await checkBackup({ target, bytesPerSecond: 1e12, onProblem: onDamaged });
    const report = [expect.stringContaining(`${path} is ${state}`)];
    expect(onDamaged.mock.calls).toEqual([report, report]);
    await newProcess().rounds.run(false);
    expect(await blobs({ onDamaged })).toContain(sha1("a"));
  });
});

describe("a restore", () => {
  test("takes changes by default and up to --at, but not with --snapshot alone", async () => {
    const { target, clients, round, saved } = await setUp();
    const { savedUntilMs: atMs } = await clients.put("docs", "a", "first").then(round);
    await clients.put("docs", "a", "second").then(round);
    const [wanted] = await listSnapshots(target);
    expect((await saved()).get("docs/a")).toBe(sha256("second"));
    expect((await saved({ atMs })).get("docs/a")).toBe(sha256("first"));
    expect((await saved({ wanted })).has("docs/a")).toBe(false);
    expect((await saved({ wanted, ...NOW })).get("docs/a")).toBe(sha256("second"));
    expect((await restorable(target, { atMs: snapshotMs(wanted as string) })).name).toBe(wanted);
    await expect(saved({ atMs: 0 })).rejects.toThrow("no snapshot from before that time");
  });

  test("has what was saved while a manual snapshot was still being written", async () => {
    const { clients, runner, newProcess, round, saved } = await setUp();
    const manual = newProcess();
    interrupt(manual, "before put snapshots", () => clients.put("docs", "a").then(round));
    await manual.backUp();
    expect((await saved()).has("docs/a")).toBe(true);

    runner.isDataUnreadable = true;
    await clients.put("docs", "a");
    await clients.setBucketTag("red").then(round);
    expect((await saved()).has("docs/a")).toBe(true);
    expect((await saved()).get("tags of docs")).toBe("red");
  });

  test("offers the states before and after many small deletions", async () => {
    const { clients, round, saved } = await setUp();
    for (let i = 0; i < 7; i++) await clients.remove(i % 2 ? "docs" : "later", `lasting/${i}`).then(round);
    await expect(saved()).rejects.toThrow(/--at \S+ {2}5 objects.*after the loss.*\n.*--at \S+ {2}12 objects/);
    expect((await saved(NOW)).has("docs/lasting/1")).toBe(false);
  });

  test.each(["missing", "damaged"])(
    "reports a %s change file, as the check does, and takes the state before it",
    async (state) => {
      const { target, clients, round, saved, paths } = await setUp();
      for (const text of ["first", "second", "third"]) await clients.put("docs", "a", text).then(round);
      const path = paths("changes/").at(-2) as string;
      if (state === "missing") target.files.delete(path);
      else target.files.set(path, (target.files.get(path) as Buffer).subarray(0, -3));
      const onDamaged = jest.fn();
      expect((await saved({ onDamaged })).get("docs/a")).toBe(sha256("first"));
      await checkBackup({ target, bytesPerSecond: 1e12, onProblem: onDamaged });
      const report = [expect.stringContaining(`${path} is ${state}`)];
      expect(onDamaged.mock.calls).toEqual([report, report]);
    },
  );

  test("offers the state before a mass deletion also after the disks were lost, and the new cluster has a backup", async () => {
    const { target, clients, round, saved } = await setUp();
    await clients.postBlob();
    await clients.put("docs", "large", "x".repeat(10_000)).then(round);
    await clients.remove("docs", "large");
    for (let i = 0; i < 9; i++) await clients.remove(i % 2 ? "docs" : "later", `lasting/${i}`);
    await round();
    const successor = await newServer(target, 2);
    await successor.site.skip(HOUR_MS);
    await successor.clients.put("docs", "probe").then(() => successor.runner.backUp());
    await expect(saved()).rejects.toThrow(/13 objects, .*1 blob, .*with 10 of the missing/);
  });

  async function withRestoredCopy() {
    const production = await setUp();
    await production.clients.put("docs", "a", "real").then(production.round);
    const copy = await newServer(production.target, 2);
    await copy.site.skip(HOUR_MS);
    await copy.clients.begin();
    await copy.clients.put("docs", "a", "real");
    return { production, copy };
  }

  test("prefers a restored cluster, unless the former one has saved changes since", async () => {
    const { production, copy } = await withRestoredCopy();
    await copy.runner.backUp();
    await copy.clients.put("docs", "b").then(copy.round);
    expect((await production.saved()).has("docs/b")).toBe(true);
    await production.clients.put("docs", "c").then(production.round);
    await expect(production.saved()).rejects.toThrow(/several clusters.*\n {2}--snapshot \S+ --at /);
  });

  test("does not prefer a drill that has changed one object, unless the operator accepts that", async () => {
    const { production, copy } = await withRestoredCopy();
    await copy.clients.put("docs", "a", "test");
    await copy.runner.backUp();
    await expect(production.saved()).rejects.toThrow("several clusters");
    await copy.runner.backUp({ acceptsLoss: true });
    expect((await production.saved()).get("docs/a")).toBe(sha256("test"));
  });
});

test("without keep=, a server prunes its own snapshots, and none of cask backup", async () => {
  const { site, target, clients, runner } = await newServer();
  await clients.begin();
  const ofJob: string[] = [];
  for (let count = 0; count < 2; count++) {
    ofJob.push((await runner.backUp()).snapshot);
    await site.skip(HOUR_MS);
  }
  const server = new BackupProcess(site, site.first, target, "");
  const made = new Set<string>();
  for (let count = 0; count < 13; count++) {
    await site.skip(32 * DAY_MS);
    await server.rounds.run(false);
    for (const name of await listSnapshots(target)) made.add(name);
  }
  const kept = await listSnapshots(target);
  expect(kept.slice(0, 2)).toEqual(ofJob);
  expect(kept.length).toBeLessThan(made.size);

  await runner.rounds.run(false);
  expect(await listSnapshots(target)).not.toContain(ofJob[0]);
});

test("pruning keeps change files and their contents for two days", async () => {
  const { site, clients, round, saved, paths } = await setUp();
  await site.skip(HOUR_MS / 2);
  await clients.put("docs", "brief", "brief").then(round);
  const atMs = site.nowMs;
  await clients.remove("docs", "brief").then(round);
  const early = paths("changes/");
  await site.skip(DAY_MS - HOUR_MS / 2).then(round);
  await site.skip(DAY_MS).then(round);
  expect((await saved({ atMs })).get("docs/brief")).toBe(sha256("brief"));

  for (let day = 0; day < 2; day++) await site.skip(DAY_MS).then(round);
  expect(paths("changes/").filter((path) => early.includes(path))).toEqual([]);
  expect(paths("contents/")).toHaveLength(1);
});
