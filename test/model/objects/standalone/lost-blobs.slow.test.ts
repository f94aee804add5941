import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { AS_OPERATOR, DiskNodes } from "../../../support/processes/disk-nodes.ts";
import { eventually } from "../../../support/processes/processes.ts";
import { TemporaryFolders } from "../../../support/processes/temporary-folder.ts";

const CONTENT = "the blob that gets lost";

const folders = new TemporaryFolders();
let nodes: DiskNodes;
let target: string;
let key: string;
afterEach(async () => {
  await nodes.stop();
  await folders.removeAll();
});

async function start(count: number, settings = {}): Promise<void> {
  nodes = await DiskNodes.start(await folders.make(), count, settings);
  target = await folders.make();
  for (const other of ["one", "two"]) await nodes.cask.store(other);
  key = (await nodes.cask.store(CONTENT)).key;
}

const read = async () => (await nodes.cask.fetch(key))?.text();
const snapshots = () =>
  readdirSync(join(target, "snapshots"))
    .sort()
    .map((name) => join(target, "snapshots", name));
const isInBackup = () => existsSync(join(target, "contents", key.slice(5, 7), key.slice(5)));

/** Leaves only the newest snapshot, as pruning does in time, and makes another one. That removes unused contents. */
function backUpAndPrune(): Promise<string> {
  for (const path of snapshots().slice(0, -1)) rmSync(path);
  return nodes.run(`backup ${target} --keep 1d`);
}

async function loseBetweenBackups(): Promise<void> {
  await nodes.run(`backup ${target}`);
  await nodes.loseWithoutTrace(key);
  await nodes.run(`backup ${target}`);
}

async function expectLost(node = 0): Promise<void> {
  expect(await nodes.run("lost", node)).toMatch(new RegExp(`^lost +${key}\n.*\nexit 1$`));
}

async function expectNoLoss(): Promise<void> {
  expect(await nodes.run("lost")).toBe("no object is lost");
  expect((await nodes.status()).blobs_without_bytes).toEqual({ lost: 0, unavailable: 0 });
}

describe("on one node", () => {
  beforeEach(() => start(1));

  test("a blob whose replicas are in quarantine is reported everywhere, until it is uploaded again", async () => {
    nodes.damage(key);
    expect(await nodes.run("verify")).toMatch(/checked 3 blobs: 2 good, 1 damaged, 0 unknown\n.*\nexit 2$/);
    await eventually(async () =>
      expect(await nodes.run("status")).toMatch(/PROBLEM: .*Lost blobs.* 1 blob .*exit 1$/s),
    );
    expect(await (await fetch(`${nodes.urls[0]}/metrics`)).text()).toContain("\ncask_blobs_lost 1\n");
    expect(JSON.stringify(await nodes.status())).not.toContain(key);
    await expectLost();
    expect(await nodes.run("verify")).toContain(`damaged  ${key}: no node has an intact replica`);
    await nodes.cask.store(CONTENT);
    await expectNoLoss();
  });

  describe.each([
    { witness: "quarantine", lose: () => nodes.quarantine(key), loseAgain: () => nodes.quarantine(key) },
    { witness: "last snapshot", lose: () => nodes.loseWithoutTrace(key), loseAgain: loseBetweenBackups },
  ])("a lost blob that is known from the $witness", ({ lose, loseAgain }) => {
    beforeEach(async () => {
      await nodes.run(`backup ${target}`);
      await lose();
      expect(await nodes.run(`backup ${target}`)).toContain("WARNING: the cluster can't read 1 blob");
      await expectLost();
    });

    test("survives pruning and a restart, and a restore brings it back", async () => {
      await nodes.stop();
      await nodes.start();
      await expectLost();
      await backUpAndPrune();
      expect(await nodes.run(`restore ${target}`)).toMatch(/restored 1, 2 were there already$/);
      expect(await read()).toBe(CONTENT);
      await expectNoLoss();
    });

    test("is released by --accept-loss, and is reported again if it comes back and is lost again", async () => {
      expect(await nodes.run(`backup ${target} --accept-loss`)).toContain("gave up 1 lost blob");
      await expectNoLoss();
      expect(await backUpAndPrune()).not.toContain("WARNING");
      expect(isInBackup()).toBe(false);
      // A replica arrives as it does from repair, or from an upload through an older node.
      await fetch(`${nodes.urls[0]}/local/${key}/`, { method: "PUT", headers: AS_OPERATOR, body: CONTENT });
      await loseAgain();
      await expectLost();
    });

    test("is released by its deletion, even if the ban is lifted before the next backup", async () => {
      await nodes.run(`rm ${key}`);
      await expectNoLoss();
      await fetch(`${nodes.urls[0]}/file/${key}/?lift`, { method: "DELETE", headers: AS_OPERATOR });
      expect(await nodes.run(`backup ${target}`)).toMatch(/^\S+ saved 0 files and 2 blobs/);
      await expectNoLoss();
    });
  });

  test("only operators report missing blobs, and each of several hundred is listed", async () => {
    const missing = Array.from({ length: 450 }, (_, i) => `sha1:${String(i).padStart(40, "0")}`);
    const body = JSON.stringify({ keys: [key, ...missing] });
    const report = (headers = {}) => fetch(`${nodes.urls[0]}/backup/missing/`, { method: "POST", headers, body });
    expect((await report()).status).toBe(403);
    expect(await (await report(AS_OPERATOR)).json()).toEqual({ given_up: [] });
    expect((await nodes.run("lost")).match(/sha1:\w+/g)).toEqual(missing);
  });

  test("--accept-loss gives up no blob whose loss was not reported before", async () => {
    await nodes.run(`backup ${target}`);
    await nodes.loseWithoutTrace(key);
    expect(await nodes.run(`backup ${target} --accept-loss`)).toMatch(/^WARNING.* 1 blob .*\n.*and 3 blobs/);
    await expectLost();
  });

  test("a blob that is restored after a lifted ban is reported if it vanishes before the next backup", async () => {
    await nodes.run(`backup ${target}`);
    await nodes.run(`rm ${key}`);
    await fetch(`${nodes.urls[0]}/file/${key}/?lift`, { method: "DELETE", headers: AS_OPERATOR });
    await nodes.run(`restore ${target} ${key}`);
    await nodes.loseWithoutTrace(key);
    expect(await nodes.run(`backup ${target}`)).toContain("and 3 blobs");
    await expectLost();
  });

  test("a damaged last snapshot hides no loss", async () => {
    await nodes.run(`backup ${target}`);
    await nodes.run(`backup ${target}`);
    const last = snapshots().at(-1) as string;
    writeFileSync(last, readFileSync(last).subarray(0, -10));
    await nodes.loseWithoutTrace(key);
    expect(await nodes.run(`backup ${target}`)).toContain("saved 0 files and 3 blobs");
  });

  test("a restore fails if a lost blob was never saved", async () => {
    await nodes.quarantine(key);
    expect(await nodes.run(`backup ${target}`)).toContain("The snapshot keeps 0 of them");
    expect(await nodes.run(`restore ${target}`)).toMatch(/lacks 1 lost or unavailable blob.*exit 1$/s);
    await expect(nodes.run(`restore ${target} ${key}`)).rejects.toThrow(`has the blob ${key}`);
    await expect(nodes.run(`restore ${target} sha1:12`)).rejects.toMatchObject({ code: "BAD_KEY" });
  });

  test("a restore by hash finds the blob in an older snapshot, replaces unnoticed damage, and obeys a ban", async () => {
    await loseBetweenBackups();
    expect(await nodes.run(`backup ${target} --accept-loss`)).toContain("and 2 blobs");
    const folder = await folders.make();
    await nodes.run(`restore ${target} ${key} --to ${folder}`);
    expect(readdirSync(join(folder, "_blobs"))).toEqual([key.slice(5)]);
    expect(await nodes.run(`restore ${target} ${key} --dry-run`)).toContain(`would restore ${key}`);
    expect(await read()).toBeUndefined();

    expect(await nodes.run(`restore ${target} ${key}`)).toContain("restored 1");
    nodes.damage(key);
    await nodes.run(`restore ${target} ${key}`);
    expect(await read()).toBe(CONTENT);
    await nodes.run(`rm ${key}`);
    await expect(nodes.run(`restore ${target} ${key}`)).rejects.toMatchObject({ code: "DELETED" });
  });
});

test("all nodes report a loss, and it is neither certain nor accepted while one of them is down", async () => {
  await start(3, { CASK_REPLICATION: "2" });
  await nodes.run(`backup ${target}`);
  await nodes.quarantine(key);
  for (const node of [0, 1, 2]) await eventually(() => expectLost(node));

  await nodes.stop([2]);
  expect(await nodes.run(`backup ${target} --accept-loss`)).toContain("saved 0 files and 3 blobs");
  expect(await nodes.run("lost")).toContain(`unavailable  ${key}`);
  await nodes.run(`restore ${target} ${key}`);
  expect(await read()).toBe(CONTENT);
  await eventually(async () =>
    expect((await nodes.status(1)).blobs_without_bytes).toEqual({ lost: 0, unavailable: 0 }),
  );
});
