import type { BackupOptions } from "../../../src/cli/backup/back-up.ts";
import { ClusterLists } from "../../../src/cli/backup/cluster-lists.ts";
import { Contents } from "../../../src/cli/backup/contents.ts";
import { listSnapshots } from "../../../src/cli/backup/snapshot.ts";
import { listBackup } from "../../../src/cli/backup/snapshots/list.ts";
import { runBackup } from "../../../src/cli/commands/backup.ts";
import type { Terminal } from "../../../src/cli/commands/terminal.ts";
import { CaskError } from "../../../src/core/errors.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { KeyTable } from "../../../src/dht/storage/key-table.ts";
import { MemoryTarget } from "../../support/backup/memory-target.ts";
import { Calendar, DAY_MS, HOUR_MS, Site } from "../../support/backup/site.ts";
import { stub } from "../../support/fakes/stub.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const REASON = "two nodes are down";
const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

test.each([
  ["uses the reachable blobs if nodes stay down", 4, [[REASON]]],
  ["waits for nodes that are down only briefly", 3, []],
])("the list %s", async (_name, failures, reported) => {
  let attempts = 0;
  const key = keyOfBytes(Buffer.from("a"));
  const send = async () => {
    const end = ++attempts <= failures ? [{ unverified: REASON }, { error: REASON }] : [{ done: true }];
    return new Response([{ keys: [key] }, ...end].map((line) => `${JSON.stringify(line)}\n`).join(""));
  };
  const clock = { sleep: jest.fn(), timer: () => jest.fn(), nowMs: () => 0 };
  const onUnverified = jest.fn();
  const blobs = await ClusterLists.use(stub({ requests: { send, clock } }), (lists) => lists.blobs(onUnverified));
  expect([...blobs.keys()]).toEqual([key]);
  expect(onUnverified.mock.calls).toEqual(reported);
});

describe("a partial snapshot", () => {
  let target: MemoryTarget;
  let calendar: Calendar;
  let site: Site;
  beforeEach(async () => {
    target = new MemoryTarget();
    calendar = new Calendar();
    site = await new Site(target, calendar).renew();
    await put("abcde");
  });
  afterEach(() => {
    jest.restoreAllMocks();
    return site.stop();
  });

  const put = (keys: string) => Promise.all([...keys].map((key) => site.put(`docs/${key}`)));
  const lose = (keys: string) => Promise.all([...keys].map((key) => site.delete(`docs/${key}`)));

  async function backUp(afterMs: number, keep: string | null = null, more: Partial<BackupOptions> = {}) {
    calendar.nowMs += afterMs;
    return (await site.backUp(keep, more)).snapshot;
  }

  function loseContactOnce(): void {
    jest.spyOn(ClusterLists.prototype, "blobs").mockImplementationOnce(async (onUnverified) => {
      onUnverified?.(REASON);
      return new KeyTable();
    });
  }

  const backUpPartly: typeof backUp = (...args) => {
    loseContactOnce();
    return backUp(...args);
  };

  test("makes the command exit with 1", async () => {
    const terminal = stub<Terminal>({
      note: jest.fn(),
      result: jest.fn(),
      progress: (_label: string, _bytes: null, work: (onProgress: () => void) => unknown) => work(jest.fn()),
    });
    const exitCodeOfBackup = async () => {
      process.exitCode = 0;
      await runBackup(site.cask, terminal, await folders.make(), { rate: "1000" });
      const { exitCode } = process;
      process.exitCode = 0;
      return exitCode;
    };
    expect(await exitCodeOfBackup()).toBe(0);
    loseContactOnce();
    expect(await exitCodeOfBackup()).toBe(1);
  });

  test("is restored with a note", async () => {
    const name = await backUpPartly(0);
    const objects = await site.files();
    await (await site.renew()).restore();
    expect(await site.files()).toEqual(objects);
    expect(site.notes.join()).toContain(`${name} is partial`);
  });

  test("prunes nothing and accepts no loss", async () => {
    const names = [await backUp(0), await backUp(DAY_MS), await backUpPartly(9 * DAY_MS, "1d", { acceptsLoss: true })];
    expect(await listSnapshots(target)).toEqual(names);
    expect((await listBackup(target)).at(-1)).not.toHaveProperty("accepted");
    expect(site.notes.join()).toContain("--accept-loss was ignored");
  });

  test("is not kept in place of a complete snapshot of its day, and is pruned like any other", async () => {
    const complete = await backUp(0);
    await backUpPartly(HOUR_MS);
    const later = [await backUpPartly(DAY_MS), await backUp(5 * DAY_MS), await backUp(DAY_MS, "3d")];
    expect(await listSnapshots(target)).toEqual([complete, ...later]);
  });

  test("does not hide a loss from the next snapshot, and is kept with the snapshots before that loss", async () => {
    const complete = await backUp(0);
    await Promise.all([lose("ab"), site.put("logs/f"), site.put("logs/g")]);
    const partial = await backUpPartly(DAY_MS);
    await lose("c");
    await backUp(DAY_MS);
    expect((await listBackup(target)).at(-1)).toMatchObject({ shrunk: true, previous: complete });
    await put("abc");
    await backUp(9 * DAY_MS, "1d");
    expect((await listSnapshots(target)).slice(0, 2)).toEqual([complete, partial]);
  });

  test("reveals the loss of objects that only it has", async () => {
    await backUp(0);
    await put("fghijk");
    const partial = await backUpPartly(DAY_MS);
    await lose("fghijk");
    await backUp(DAY_MS);
    expect((await listBackup(target)).at(-1)).toMatchObject({ shrunk: true, previous: partial });
  });

  test("also results from an unreadable object, unless the loss is accepted", async () => {
    for (const acceptsLoss of [false, true]) {
      jest.spyOn(Contents.prototype, "add").mockRejectedValueOnce(new CaskError("DONT_KNOW", REASON));
      await backUp(DAY_MS, null, { acceptsLoss });
    }
    expect((await listBackup(target)).map(({ partial }) => partial)).toEqual([true, undefined]);
  });
});
