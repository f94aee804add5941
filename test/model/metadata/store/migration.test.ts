import { keyUses } from "../../../../src/model/metadata/store/key-uses.ts";
import { type MetadataTable, openTable } from "../../../../src/model/metadata/store/table.ts";
import { WrittenTable } from "../../../support/metadata/written-table.ts";

const schemaOf = (table: MetadataTable) => table.all("SELECT type, name FROM sqlite_schema ORDER BY name");
const formatOf = (table: MetadataTable) => table.get("PRAGMA user_version")?.["user_version"];
const reopened = (table: MetadataTable) => openTable(":memory:", "next", table.serialize());

function dropTriggers(table: MetadataTable, pattern: string): void {
  const sql = "SELECT name FROM sqlite_schema WHERE type = 'trigger' AND name GLOB ?";
  for (const { name } of table.all<{ name: string }>(sql, pattern)) table.exec(`DROP TRIGGER ${name}`);
}

test("a database of format 1 gets the schema of a new one, and keeps its rows and its version vector", () => {
  const written = new WrittenTable();
  const { table } = written;
  const id = written.put("a");
  const schema = schemaOf(table);
  const vector = table.versionVector();
  for (const pattern of ["key_uses_*", "*_kept_*", "events_*"]) dropTriggers(table, pattern);
  table.exec(`DROP TABLE key_uses; DROP TABLE purged_events; DROP INDEX unretired;
    ALTER TABLE series DROP COLUMN retired; PRAGMA user_version = 1`);

  const migrated = reopened(table);
  expect(formatOf(migrated)).toBe(4);
  expect(schemaOf(migrated)).toEqual(schema);
  expect(migrated.versionVector()).toEqual(vector);
  expect(migrated.version(id)?.state).toBe("live");
});

test("a database of format 3 keeps its counts of encrypted versions", () => {
  const written = new WrittenTable();
  const { table } = written;
  written.put("a", "docs", { encryption: { key: "first" } });
  const schema = schemaOf(table);
  table.exec(`DROP TRIGGER key_uses_lost; DROP TRIGGER key_uses_gained;
    CREATE TRIGGER key_uses_before AFTER UPDATE ON versions BEGIN SELECT 1; END;
    CREATE TRIGGER key_uses_after AFTER UPDATE ON versions BEGIN SELECT 1; END;
    PRAGMA user_version = 3`);

  const migrated = reopened(table);
  expect(formatOf(migrated)).toBe(4);
  expect(schemaOf(migrated)).toEqual(schema);
  expect(keyUses(migrated)).toEqual(new Map([["first", 1]]));
});
