import { existsSync, writeFileSync } from "node:fs";
import { CaskError } from "../../../src/core/errors.ts";
import { SeededRandom } from "../../../src/core/random.ts";
import { Directory } from "../../../src/metadata/store/metadata-store.ts";
import { SqliteFile } from "../../../src/metadata/store/sqlite-file.ts";
import { type DirectoryTable, openTable } from "../../../src/metadata/store/table.ts";
import { DirectoryThread, type TableWriter } from "../../../src/metadata/store/writer/thread.ts";
import type { ChangesPart } from "../../../src/peer/replication-protocol.ts";
import { Steps } from "../../conformance/steps.ts";
import { ManualClock, settle } from "../../support/fakes/manual-clock.ts";
import { isPending, spyLog, streamOf, stub } from "../../support/fakes/stub.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

describe("a directory", () => {
  const folders = new TemporaryFolders();
  afterAll(() => folders.removeAll());
  afterEach(() => jest.restoreAllMocks());
  const optionsFor = (path: string) => ({ path, clock: new ManualClock(), random: new SeededRandom(1), log: spyLog() });
  const END = { seen: {}, purged: {}, isComplete: false };

  function withWriter(call: TableWriter["call"], path = ":memory:") {
    const [options, close] = [optionsFor(path), jest.fn()];
    return { ...options, close, directory: new Directory(options, openTable(path, "own"), { call, close }) };
  }

  test("opens on a full disk only if its file is complete", async () => {
    const path = `${await folders.make()}/files.sqlite`;
    jest.spyOn(DirectoryThread, "start").mockRejectedValue(new CaskError("NO_SPACE", "full"));
    writeFileSync(path, "");
    await expect(Directory.open(optionsFor(path))).rejects.toThrow("full");
    openTable(path, "own").close();
    const directory = await Directory.open(optionsFor(path));
    await expect(directory.write("end", "a")).rejects.toThrow("full");
    await directory.close();
    expect(() => directory.table.seen()).toThrow("not open");
  });

  test("gives a change 10 s, and says whether it has waited for fetched names", async () => {
    const { directory, clock } = withWriter(({ name }) => (name === "stage" ? Promise.resolve() : clock.sleep(15_000)));
    const change = async () => {
      const code = directory.write("end", "a").catch((error) => error.code);
      await clock.advance(9_999);
      expect(await isPending(code)).toBe(true);
      await clock.advance(1);
      expect(await isPending(code)).toBe(false);
      return code;
    };
    const applied = directory.apply(
      stub(streamOf<object>({ versions: [] }, { versions: [] }, { versions: [], end: END })),
    );
    expect([await change(), await change()]).toEqual(["DONT_KNOW", "STORAGE_FAILED"]);
    await applied;
  });

  test.each([
    ["nothing for an answer without news", 0, END, ""],
    ["an empty answer with purges", 0, { ...END, purged: { a: 1 } }, "apply"],
    ["an empty complete list", 0, { ...END, isComplete: true }, "apply"],
    ["ten parts at a time", 11, END, `${Array(10).fill("stage").join("+")} stage apply`],
    ["no part of an answer that ends early", 0, undefined, "stage discard !PEER_FAILED"],
  ])("stores %s", async (_what, count, end, expected) => {
    const steps = new Steps();
    const { directory } = withWriter(({ name }) => steps.take(name, []));
    expect(
      await steps.of(() => directory.apply(streamOf(...Array(count).fill({ versions: [] }), { versions: [], end }))),
    ).toBe(expected);
    expect(directory.settingsChanges).toBe(end?.isComplete ? 1 : 0);
  });

  test("opens a connection only for a long answer, and closes it", async () => {
    const { directory } = withWriter(jest.fn(), `${await folders.make()}/files.sqlite`);
    const close = jest.spyOn(SqliteFile.prototype, "close");
    const table = directory.table as DirectoryTable;
    const grow = (from: number) =>
      table.transaction(() => {
        for (let i = from; i < from + 150; i++) table.hide("docs", `${i}`, `${i}`.padStart(32, "0"));
      });
    grow(0);
    expect([[...directory.changes({})].length, close.mock.calls.length]).toEqual([1, 0]);
    grow(150);
    const parts = [...directory.changes({})];
    expect([parts.map(({ versions }) => versions.length), close.mock.calls.length]).toEqual([[200, 100], 1]);
    await directory.close();
  });

  test("stores no answer that was asked for with the vector of a former file", async () => {
    const call = jest.fn().mockResolvedValue(0);
    const { directory } = withWriter(call);
    const former = directory.table;
    directory.table = openTable(":memory:", "new");
    const parts = stub<ChangesPart[]>([{ versions: [], end: { ...END, seen: { a: 9 } } }]);
    await expect(directory.apply(parts, former)).rejects.toThrow("was replaced meanwhile");
    expect(call.mock.calls.map(([{ name }]) => name)).toEqual(["discard"]);
  });

  test("replaces a file that a write finds damaged, each time, but only if other nodes have the names", async () => {
    const call = () => Promise.reject(new CaskError("CORRUPT", "damaged"));
    const { directory, path, log, close } = withWriter(call, `${await folders.make()}/files.sqlite`);
    jest
      .spyOn(DirectoryThread, "start")
      .mockImplementationOnce(async () => {
        openTable(path, "new").close();
        return stub({ call, close });
      })
      .mockRejectedValue(new Error("full"));
    const former = directory.table as DirectoryTable;
    former.markComplete();
    for (const nodes of [[{}], [{}, {}]]) {
      expect([directory.isComplete, close.mock.calls]).toEqual([true, []]);
      directory.clock.view = () => stub({ nodes });
      await expect(directory.write("end", "a")).rejects.toThrow("damaged");
    }
    while (directory.table === former) await settle();
    expect([
      directory.isComplete,
      directory.settingsChanges,
      close.mock.calls.length,
      existsSync(`${path}.damaged`),
    ]).toEqual([false, 1, 1, true]);
    expect(() => former.seen()).toThrow(/not open|finalized/);
    directory.table.onDamaged();
    expect(log.error).toHaveBeenCalledTimes(2);
    while (log.error.mock.calls.length < 3) await settle();
    expect(log.error).toHaveBeenLastCalledWith(expect.anything(), "could not recreate the list of names: full");
    await directory.close();
  });

  test("makes ascending ids within one millisecond", () => {
    const { directory, clock } = withWriter(jest.fn());
    expect(
      [directory.newId(), directory.newId()].map((id) => Number.parseInt(id.slice(0, 12), 16) - clock.wallMs()),
    ).toEqual([0, 1]);
  });
});
