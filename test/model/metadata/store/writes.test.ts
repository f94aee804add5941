import { existsSync, writeFileSync } from "node:fs";
import { CaskError } from "../../../../src/core/errors.ts";
import type { ChangesPart } from "../../../../src/model/metadata/protocol/replication-protocol.ts";
import { MetadataStore } from "../../../../src/model/metadata/store/metadata-store.ts";
import { SqliteFile } from "../../../../src/model/metadata/store/sqlite-file.ts";
import { type MetadataTable, openTable } from "../../../../src/model/metadata/store/table.ts";
import { type TableCall, type TableWriter, WriterThread } from "../../../../src/model/metadata/store/writer/thread.ts";
import { WalIndex } from "../../../../src/model/metadata/store/writer/wal-index.ts";
import { ManualClock, settle } from "../../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../../support/fakes/seeded-random.ts";
import { slow, whileBlocked } from "../../../support/fakes/slow.ts";
import { isPending, spyLog, streamOf, stub } from "../../../support/fakes/stub.ts";
import { hooksOf, unwiredNode } from "../../../support/fakes/unwired-node.ts";
import { TemporaryFolders } from "../../../support/processes/temporary-folder.ts";

describe("a metadata store", () => {
  const folders = new TemporaryFolders();
  afterAll(() => folders.removeAll());
  afterEach(() => jest.restoreAllMocks());
  const optionsFor = (path: string) => ({
    path,
    hooks: unwiredNode().metastore,
    clock: new ManualClock(),
    random: new SeededRandom(1),
    log: spyLog(),
  });
  const END = { seen: {}, purged: {}, isComplete: false };
  const LONG = Array(5).fill({ versions: [] });

  function withWriter(call: TableWriter["call"], path = ":memory:") {
    const options = optionsFor(path);
    const close = jest.fn();
    const walIndex = path === ":memory:" ? undefined : new WalIndex(options, () => metastore["readers"]);
    const metastore: MetadataStore = new MetadataStore(options, openTable(path, "own"), { call, close }, walIndex);
    return { ...options, close, metastore };
  }

  test("opens on a full disk only if its file is complete", async () => {
    const path = `${await folders.make()}/files.sqlite`;
    jest.spyOn(WriterThread, "start").mockRejectedValue(new CaskError("NO_SPACE", "full"));
    writeFileSync(path, "");
    await expect(MetadataStore.open(optionsFor(path))).rejects.toThrow("full");
    openTable(path, "own").close();
    const metastore = await MetadataStore.open(optionsFor(path));
    await expect(metastore.write("end", "a")).rejects.toThrow("full");
    await metastore.close();
    expect(() => metastore.table.tokens()).toThrow("not open");
  });

  test("gives a change 10 s, and says whether it has waited for pulled metadata", async () => {
    const { metastore, clock } = withWriter(({ name }) =>
      /^(begin|stage)Backlog/.test(name) ? Promise.resolve() : clock.sleep(15_000),
    );
    const change = async () => {
      const code = metastore.write("end", "a").catch((error) => error.code);
      await clock.advance(9_999);
      expect(await isPending(code)).toBe(true);
      await clock.advance(1);
      expect(await isPending(code)).toBe(false);
      return code;
    };
    const applied = metastore.apply(stub(streamOf<object>(...LONG, { versions: [], end: END })));
    expect(await change()).toBe("DONT_KNOW");
    expect(await change()).toBe("STORAGE_FAILED");
    await applied;
  });

  test.each([
    ["nothing for an answer without news", END, []],
    ["an empty answer with purges", { ...END, purged: { a: 1 } }, ["apply"]],
    ["an empty complete list", { ...END, isComplete: true }, ["beginBacklog", "stageBacklog", "endBacklog"]],
  ])("stores %s", async (_what, end, writes) => {
    const disk = slow(1);
    const { metastore } = withWriter(disk);
    await metastore.apply(stub([{ versions: [], end }]));
    expect(disk.mock.calls.map(([{ name }]) => name)).toEqual(writes);
    expect(metastore.recordChanges).toBe(end.isComplete ? 1 : 0);
  });

  test.each([
    ["small rows", 200, 10, 20],
    ["huge rows", 1, 2 ** 20, 5],
  ])("reads only a little ahead of the disk in a long answer with %s", async (_what, length, chars, expected) => {
    const { metastore } = withWriter(async ({ name }) => name === "stageBacklog" && new Promise(() => undefined));
    let partCount = 0;
    function* endless() {
      while (++partCount) yield { versions: Array(length).fill({ details: "x".repeat(chars) }) };
    }
    void metastore.apply(endless());
    await settle();
    expect(partCount).toBe(expected);
  });

  test("applies no answer of which a part could not be stored", async () => {
    const disk = jest.fn(async ({ name }: TableCall) => name === "stageBacklog" && Promise.reject(new Error("full")));
    const { metastore } = withWriter(disk);
    await expect(metastore.apply([...LONG, { versions: [], end: END }])).rejects.toThrow("full");
    expect(disk.mock.calls.map(([{ name }]) => name)).toEqual(["beginBacklog", "stageBacklog", "discardBacklog"]);
  });

  test.each([
    ["short", LONG.slice(1), []],
    ["long", LONG, ["beginBacklog", "discardBacklog"]],
  ])("keeps nothing of a %s answer that ends early and has no bookmark", async (_what, parts, writes) => {
    const disk = slow();
    await expect(withWriter(disk).metastore.apply(parts)).rejects.toMatchObject({ code: "PEER_FAILED" });
    expect(disk.mock.calls.map(([{ name }]) => name)).toEqual(writes);
  });

  test("stays readable until its writer is closed", async () => {
    const { metastore, close } = withWriter(slow());
    await whileBlocked(
      close,
      () => metastore.close(),
      () => expect(() => metastore.table.versionVector()).not.toThrow(),
    );
  });

  test("opens a connection only for a long answer, and closes it", async () => {
    const { metastore } = withWriter(jest.fn(), `${await folders.make()}/files.sqlite`);
    const close = jest.spyOn(SqliteFile.prototype, "close");
    const table = metastore.table as MetadataTable;
    const grow = (from: number) =>
      table.transaction(() => {
        for (let i = from; i < from + 150; i++) table.putDeleteMarker("docs", `${i}`, `${i}`.padStart(32, "0"));
      });
    grow(0);
    expect([...metastore.changes({})].length).toBe(1);
    expect(close.mock.calls.length).toBe(0);
    grow(150);
    const parts = [...metastore.changes({})];
    expect(parts.map(({ versions }) => versions.length)).toEqual([200, 100]);
    expect(close.mock.calls.length).toBe(1);
    await metastore.close();
  });

  test("stores no answer that was asked for with the vector of a former database", async () => {
    const call = jest.fn().mockResolvedValue(0);
    const { metastore } = withWriter(call);
    const former = metastore.table;
    metastore.table = openTable(":memory:", "new");
    const parts = stub<ChangesPart[]>([{ versions: [], end: { ...END, seen: { a: 9 } } }]);
    await expect(metastore.apply(parts, former)).rejects.toThrow("was replaced meanwhile");
    expect(call).not.toHaveBeenCalled();
  });

  test("replaces a database that a write finds corrupt, each time, but only if peers have the metadata", async () => {
    const call = () => Promise.reject(new CaskError("CORRUPT", "damaged"));
    const { metastore, path, log, close } = withWriter(call, `${await folders.make()}/files.sqlite`);
    jest
      .spyOn(WriterThread, "start")
      .mockImplementationOnce(async () => {
        openTable(path, "new").close();
        return stub({ call, close });
      })
      .mockRejectedValue(new Error("full"));
    const former = metastore.table as MetadataTable;
    former.markComplete();
    for (const nodes of [[{}], [{}, {}]]) {
      expect(metastore.isComplete).toBe(true);
      expect(close.mock.calls).toEqual([]);
      hooksOf(metastore).clockView = () => stub({ nodes });
      await expect(metastore.write("end", "a")).rejects.toThrow("damaged");
    }
    while (metastore.table === former) await settle();
    expect(metastore.isComplete).toBe(false);
    expect(metastore.recordChanges).toBe(1);
    expect(close.mock.calls.length).toBe(1);
    expect(existsSync(`${path}.damaged`)).toBe(true);
    expect(() => former.versionVector()).toThrow(/not open|finalized/);
    metastore.table.onDamaged();
    expect(log.error).toHaveBeenCalledTimes(2);
    while (log.error.mock.calls.length < 3) await settle();
    expect(log.error).toHaveBeenLastCalledWith(expect.anything(), "could not recreate the metadata: full");
    await metastore.close();
  });

  test("makes ascending ids within one millisecond", () => {
    const { metastore, clock } = withWriter(jest.fn());
    expect(
      [metastore.newId(), metastore.newId()].map((id) => Number.parseInt(id.slice(0, 12), 16) - clock.wallMs()),
    ).toEqual([0, 1]);
  });
});
