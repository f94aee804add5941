import { gunzipSync, gzipSync } from "node:zlib";
import { eraseFromBackup } from "../../../src/cli/backup/erasing/erase.ts";
import { removeOld } from "../../../src/cli/backup/pruning/keep.ts";
import { listSnapshots, snapshotPath } from "../../../src/cli/backup/snapshot.ts";
import { CaskError } from "../../../src/core/errors.ts";
import { hexOf, type Key, keyOfBytes } from "../../../src/core/key.ts";
import { holds } from "../../support/backup/erasing.ts";
import { MemoryTarget } from "../../support/backup/memory-target.ts";
import { BackupProcess } from "../../support/sim/backup/backup-process.ts";
import { Clients } from "../../support/sim/backup/clients.ts";
import { assertIntact, blobsIn, linesOfCluster } from "../../support/sim/backup/judge.ts";
import { DAY_MS, HOUR_MS, Site } from "../../support/sim/backup/site.ts";

let site: Site;
let clients: Clients;
let target: MemoryTarget;
/** Its rounds prune with `keep=1d,1w`. */
let runner: BackupProcess;

beforeEach(async () => {
  site = await Site.start(1, 1);
  clients = new Clients(site);
  target = new MemoryTarget();
  runner = new BackupProcess(site, site.first, target);
  await clients.begin();
});

/** Stores blobs whose contents begin with the name. */
async function store(name: string, count = 1): Promise<Key[]> {
  const texts = Array.from({ length: count }, (_, i) => `${name} ${i}`);
  for (const text of texts) await clients.postBlob(text);
  return texts.map((text) => keyOfBytes(Buffer.from(text)));
}

/** Leaves the cluster as a clean-up does. */
async function collect(keys: readonly Key[]): Promise<void> {
  for (const key of keys) {
    await site.ask(site.first, ({ localPeer }) => localPeer.remove(key));
    site.collected.add(key);
  }
}

const round = () => runner.rounds.run(true);
const blobLists = () => [...target.files.keys()].filter((path) => path.startsWith("blobs/"));
const storedBlobs = async () => blobsIn(await linesOfCluster(site));

/** Each day has a snapshot and a pruning. Returns the result of the last round. */
async function passDays(count: number) {
  for (let day = 1; day < count; day++) await site.skip(DAY_MS + HOUR_MS).then(round);
  return site.skip(DAY_MS + HOUR_MS).then(round);
}

/** Does what `cask backup --keep` does on the next day. */
async function nightlyBackup(keptDays: number) {
  await site.skip(DAY_MS + HOUR_MS);
  const result = await runner.backUp();
  await removeOld(target, [{ count: keptDays, unit: "d" }], { after: result.snapshot, clock: site.clock });
  return result;
}

describe("a clean-up of most blobs", () => {
  test("is a loss that holds the pruning, until an operator accepts it", async () => {
    const keys = await store("wanted", 20);
    await round();
    const [before = ""] = await listSnapshots(target);
    await collect(keys.slice(2));

    const { hasLoss, problem } = await passDays(10);
    expect(hasLoss).toBe(true);
    expect(problem).toContain(`lacks many objects or blobs of the snapshot ${before}`);
    const offer = await runner.restore().catch(String);
    expect(offer).toMatch(new RegExp(`--snapshot ${before} .*20 blobs.*with 18 of the missing`));
    expect(offer).toContain("--list");
    expect(await runner.restore({ snapshot: before })).toMatchObject({ restored: 18, problems: 0 });
    expect(await storedBlobs()).toEqual(new Set(keys.map(hexOf)));

    await collect(keys.slice(2));
    await runner.backUp({ acceptsLoss: true });
    expect(await passDays(10)).toMatchObject({ hasLoss: false, problem: null });
    expect(holds(target, "wanted 19")).toBe(false);
  });

  test("adds up over several nightly backups", async () => {
    const keys = await store("wanted", 20);
    const first = await runner.backUp();
    const shrunk: boolean[] = [];
    for (let day = 0; day < 3; day++) {
      await collect(keys.splice(0, 4));
      shrunk.push((await nightlyBackup(7)).shrunk);
    }
    expect(shrunk).toEqual([false, false, true]);
    for (let day = 0; day < 4; day++) await nightlyBackup(1);
    expect(await listSnapshots(target)).toContain(first.snapshot);
  });

  test("is no loss if as many are new", async () => {
    let keys = await store("day 0", 20);
    await runner.backUp();
    for (let day = 1; day < 4; day++) {
      await collect(keys);
      keys = await store(`day ${day}`, 20);
      expect(await nightlyBackup(1)).toMatchObject({ shrunk: false, blobs: 20 });
    }
    expect(holds(target, "day 0")).toBe(false);
  });

  test("is noticed in the snapshots of version 0.11, which excused it", async () => {
    const keys = await store("wanted", 20);
    const before = await runner.backUp();
    await collect(keys.slice(2));
    const { snapshot } = await site.skip(DAY_MS).then(() => runner.backUp());
    const text = gunzipSync(target.files.get(snapshotPath(snapshot)) as Buffer).toString();
    expect(text).toContain('"shrunk":true');
    target.files.set(snapshotPath(snapshot), gzipSync(text.replace('"shrunk":true', '"collectedBlobs":18')));

    await assertIntact(target);
    expect(await runner.restore()).toMatchObject({ snapshot, restored: 0, problems: 0 });
    expect(await nightlyBackup(1)).toMatchObject({ shrunk: true });
    expect(await runner.restore({ snapshot: before.snapshot })).toMatchObject({ restored: 18 });
  });
});

describe("a blob that only a blob list has", () => {
  let brief: Key;
  let first: string;

  /** The snapshot before the blob is the last one of its week. */
  beforeEach(async () => {
    const daysToSunday = (7 - new Date(site.nowMs).getUTCDay()) % 7;
    await site.skip(daysToSunday * DAY_MS);
    await round();
    [first = ""] = await listSnapshots(target);
    brief = await storeBriefly("brief");
  });

  async function storeBriefly(name: string): Promise<Key> {
    const keys = await store(name);
    await round();
    await collect(keys);
    return keys[0] as Key;
  }

  /** Makes snapshots without rounds, so that the test decides what pruning keeps. */
  async function snapshotAndPrune(weeks: number): Promise<void> {
    const { snapshot } = await site.skip(DAY_MS).then(() => runner.backUp());
    await removeOld(target, [{ count: weeks, unit: "w" }], { after: snapshot, clock: site.clock });
  }

  test("stays as long as the snapshot before it, and no longer", async () => {
    await snapshotAndPrune(2);
    await storeBriefly("of a pruned day");
    for (let day = 0; day < 5; day++) await snapshotAndPrune(2);
    expect(await listSnapshots(target)).toContain(first);
    expect(blobLists()).toHaveLength(1);
    expect(holds(target, "of a pruned day")).toBe(false);
    expect(await runner.restore({ place: brief })).toMatchObject({ snapshot: first, restored: 1 });
    expect(await storedBlobs()).toEqual(new Set([hexOf(brief)]));

    await collect([brief]);
    await snapshotAndPrune(1);
    expect(blobLists()).toEqual([]);
    expect(holds(target, "brief")).toBe(false);
  });

  test("stays for two days after the next snapshot, whatever the rules say", async () => {
    await snapshotAndPrune(1);
    await snapshotAndPrune(1);
    expect(await listSnapshots(target)).toContain(first);
    expect(holds(target, "brief")).toBe(true);
    await snapshotAndPrune(1);
    expect(holds(target, "brief")).toBe(false);
  });

  test("stays while a later loss is not accepted", async () => {
    const keys = await store("wanted", 20);
    await snapshotAndPrune(1);
    await collect(keys);
    for (let day = 0; day < 4; day++) await snapshotAndPrune(1);
    expect(await runner.restore({ place: brief })).toMatchObject({ restored: 1 });
  });

  test("does not pass to an earlier snapshot if pruning is interrupted", async () => {
    await snapshotAndPrune(2);
    await storeBriefly("of a pruned day");
    for (let day = 0; day < 2; day++) await snapshotAndPrune(2);
    const remove = target.delete.bind(target);
    const failing = jest.spyOn(target, "delete").mockImplementation(async (path) => {
      if (path.startsWith("blobs/")) throw new CaskError("STORAGE_FAILED", "the target has failed");
      await remove(path);
    });
    await expect(snapshotAndPrune(2)).rejects.toThrow("the target has failed");
    failing.mockRestore();
    await snapshotAndPrune(2);
    expect(holds(target, "of a pruned day")).toBe(false);
  });

  test("comes back by its time, with a note that the objects are older", async () => {
    const atMs = site.nowMs;
    for (let day = 0; day < 5; day++) await snapshotAndPrune(2);
    const onNote = jest.fn();
    expect(await runner.restore({ atMs, onNote })).toMatchObject({ snapshot: first, restored: 1 });
    expect(onNote).toHaveBeenCalledWith(expect.stringContaining(`adds only blobs to ${first}`));
  });

  test("is found after its snapshot was deleted by hand", async () => {
    await snapshotAndPrune(2);
    target.files.delete(snapshotPath(first));
    await snapshotAndPrune(2);
    expect(await runner.restore({ place: brief })).toMatchObject({ restored: 1 });
  });

  test("is erased from an old list", async () => {
    for (let day = 0; day < 5; day++) await snapshotAndPrune(2);
    const options = { target, clock: site.clock, onNote: jest.fn(), onProblem: jest.fn() };
    expect(await eraseFromBackup({ ...options, cluster: jest.fn(), place: { blob: brief } })).toMatchObject({
      rewritten: 1,
      contents: 1,
    });
    expect(holds(target, "brief")).toBe(false);
    expect(holds(target, hexOf(brief))).toBe(false);
    await assertIntact(target);
  });
});
