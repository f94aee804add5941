import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { SqliteFile } from "../../../../src/model/metadata/store/sqlite-file.ts";
import { IDLE } from "../../../support/fakes/unwired.ts";
import { TemporaryFolders } from "../../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

class Table extends SqliteFile {
  readonly ask = (sql: string) => this.getColumns(sql)?.[0];
  readonly explain = (errcode: number) => this["problem"]({ errcode });
}

test("a failed transaction changes nothing, and later ones are synced again", () => {
  const table = new Table(":memory:", { ...IDLE.sqliteFile, series: "own" });
  const fails = () => {
    expect(table.ask("PRAGMA synchronous")).toBe(1);
    table.ask("CREATE TABLE a (b)");
    table.ask("nonsense");
  };
  expect(() => table.withoutSync(() => table.transaction(fails))).toThrow("syntax error");
  expect(table.ask("SELECT count(*) FROM sqlite_schema")).toBe(0);
  expect(table.ask("PRAGMA synchronous")).toBe(2);
  table.close();
  expect(() => table.ask("SELECT 1")).toThrow("not open");
});

test("notices that its file was deleted, replaced or damaged", async () => {
  const path = join(await folders.make(), "a.sqlite");
  const table = new Table(path, { series: "own", onDamaged: jest.fn() });
  expect(table.isInPlace()).toBe(true);
  expect(table.isMissing()).toBe(false);
  rmSync(path);
  expect(table.isInPlace()).toBe(false);
  expect(table.isMissing()).toBe(true);
  writeFileSync(path, "");
  expect(table.isInPlace()).toBe(false);
  expect(table.isMissing()).toBe(false);
  for (const code of [11, 26, 779]) expect(table.explain(code)).toMatchObject({ code: "CORRUPT" });
  expect(table.explain(5)).toEqual({ errcode: 5 });
  expect(table.onDamaged).toHaveBeenCalledTimes(3);
  table.close();
});
