import { hash } from "node:crypto";
import { blobListPath, folderOf, writeBlobList } from "../../../src/cli/backup/changes/blob-lists.ts";
import { changeName, writeChanges } from "../../../src/cli/backup/changes/change-file.ts";
import { checkBackup } from "../../../src/cli/backup/check.ts";
import { contentPath } from "../../../src/cli/backup/contents.ts";
import type { SavedObject } from "../../../src/cli/backup/lines.ts";
import { Lock } from "../../../src/cli/backup/lock.ts";
import { type RemovalOptions, removeOld } from "../../../src/cli/backup/pruning/keep.ts";
import { snapshotName, snapshotPath, writeSnapshot } from "../../../src/cli/backup/snapshot.ts";
import { SharedTarget } from "../../../src/cli/backup/targets/shared-target.ts";
import { parseKeep } from "../../../src/config/backup-setting.ts";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { DAY_MS } from "../../../src/core/limits.ts";
import { nameFound } from "../../support/backup/find.ts";
import { MemoryTarget } from "../../support/backup/memory-target.ts";
import { onceFor, UnreliableTarget } from "../../support/backup/unreliable-target.ts";
import { streamOf, stub } from "../../support/fakes/stub.ts";

const OLD = snapshotName(DAY_MS);
const NEW = snapshotName(2 * DAY_MS);
const LIST = { folder: folderOf({ cluster: "a" }), name: changeName(2 * DAY_MS + 1, "0") };

let memory: MemoryTarget;
let target: UnreliableTarget;
let filesBefore: string[];

async function store(text: string): Promise<string> {
  const sha1 = hash("sha1", text);
  await memory.put(contentPath(sha1), streamOf(Buffer.from(text)));
  return sha1;
}

/** Two snapshots, a change file and a blob list, each with a content of its own. The rules keep all of them. */
beforeEach(async () => {
  memory = new MemoryTarget();
  target = new UnreliableTarget(memory);
  const header = { cluster: "a", volumes: [], files: 0, bytes: 0, blobs: 1 };
  await writeSnapshot(memory, OLD, streamOf({ kind: "blob", blob: await store("old") }), { ...header, number: 1 });
  await writeSnapshot(memory, NEW, streamOf({ kind: "blob", blob: await store("new") }), {
    ...header,
    number: 2,
    previous: OLD,
  });
  const object = stub<SavedObject>({
    kind: "current",
    file: { bucket: "docs", name: "a" },
    contents: [[await store("changed"), 7]],
  });
  await writeChanges(memory, { snapshot: NEW, name: LIST.name }, { parent: null }, streamOf(object));
  await writeBlobList(memory, LIST, {}, streamOf({ kind: "blob", blob: await store("listed") }));
  filesBefore = [...memory.files.keys()];
});

const prune = (options: RemovalOptions = {}) => removeOld(target, parseKeep("7d"), { after: NEW, ...options });

describe("pruning deletes nothing", () => {
  afterEach(() => expect([...memory.files.keys()]).toEqual(filesBefore));

  test.each([snapshotPath(NEW), snapshotPath(OLD), "snapshots/", "locks/"])(
    "if no listing shows %s",
    async (hidden) => {
      target.isUnlisted = (path) => path.startsWith(hidden);
      await expect(prune()).rejects.toThrow("does not list");
    },
  );

  test.each(["snapshots/", "changes/", "blobs/"])("if one listing of %s is empty", async (folder) => {
    target.isUnlisted = onceFor(folder);
    expect(await prune()).toEqual({ kept: 2, snapshots: 0, contents: 0 });
  });

  test.each([snapshotPath(OLD), snapshotPath(NEW), "changes/", "blobs/"])(
    "if one read of %s gets 404",
    async (path) => {
      target.isUnfound = onceFor(path);
      await expect(prune()).rejects.toThrow(/does not find|is missing/);
    },
  );

  test("if no listing shows the last file that its own process has written", async () => {
    const shared = new SharedTarget();
    shared.lastWritten.set("blobs", blobListPath(LIST));
    target.isUnlisted = (path) => path.startsWith("blobs/");
    await expect(prune({ shared })).rejects.toThrow("does not list blobs/");
  });

  test("if the lock of a backup gets 404", async () => {
    target.isUnfound = (path) => path.startsWith("locks/");
    await expect(Lock.hold(memory, "backup", new SystemClock(), () => prune())).rejects.toThrow(
      "but does not find that file",
    );
  });
});

test("a backup waits for a removal whose lock gets one 404", async () => {
  const clock = new SystemClock();
  target.isUnfound = onceFor("locks/");
  const backUp = () => Lock.hold(target, "backup", clock, async () => undefined);
  await expect(Lock.hold(memory, "removal", clock, backUp)).rejects.toThrow("a removal of old snapshots is running");
});

test("a restore takes no older snapshot because the newest gets 404", async () => {
  target.isUnfound = onceFor(snapshotPath(NEW));
  await expect(nameFound(target, "")).rejects.toThrow("does not find");
});

test("--delete-damaged keeps a content that only one read has damaged", async () => {
  const isGarbled = onceFor("contents/");
  target.get = async (path) => (isGarbled(path) ? streamOf(Buffer.from("an error page")) : memory.get(path));
  const result = await checkBackup({ target, bytesPerSecond: 1e12, deletesDamaged: true, onProblem: jest.fn() });
  expect(result.problems).toBe(0);
  expect([...memory.files.keys()]).toEqual(filesBefore);
});

describe("after a snapshot for which the listing of blob lists was empty, a list that is gone", () => {
  const header = { cluster: "a", volumes: [], files: 0, bytes: 0, blobs: 0 };
  const goneList = { folder: LIST.folder, name: changeName(3 * DAY_MS, "1") };

  /** `blobLists` are those that the snapshot before that one includes. */
  async function problemsWith(blobLists: Record<string, string>): Promise<string[]> {
    const nextList = { folder: LIST.folder, name: changeName(5 * DAY_MS, "1") };
    await writeSnapshot(memory, snapshotName(4 * DAY_MS), streamOf(), { ...header, number: 3, blobLists });
    await writeBlobList(memory, nextList, { previous: goneList.name }, streamOf());
    await writeSnapshot(memory, snapshotName(6 * DAY_MS), streamOf(), { ...header, number: 4, blobLists: {} });
    const problems: string[] = [];
    await checkBackup({ target: memory, bytesPerSecond: 1e12, onProblem: (problem) => problems.push(problem) });
    return problems;
  }

  test("is no damage if an earlier snapshot includes it", async () => {
    expect(await problemsWith({ 1: goneList.name })).toEqual([]);
  });

  test("is reported if no snapshot includes it", async () => {
    expect(await problemsWith({})).toEqual([`${blobListPath(goneList)} is missing in the backup`]);
  });
});
