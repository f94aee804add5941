import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { CHANGES_PART_CHARS } from "../../../../src/model/metadata/protocol/replication-protocol.ts";
import { openTable } from "../../../../src/model/metadata/store/table.ts";
import { metadataStoreConformance, openMetadataStore } from "../../../conformance/metadata-store.ts";
import { hooksOf } from "../../../support/fakes/unwired-node.ts";
import { addObject } from "../../../support/metadata/rows.ts";
import { TemporaryFolders } from "../../../support/processes/temporary-folder.ts";

/** Repeats work until it succeeds. */
async function until(work: () => Promise<void>): Promise<void> {
  for (let tries = 0; ; tries++) {
    try {
      return await work();
    } catch (error) {
      if (tries === 100) throw error;
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  }
}

describe("in memory", () => {
  metadataStoreConformance(() => openMetadataStore(":memory:"));

  it("answers peers in parts whose lines are not too long", async () => {
    const metastore = await openMetadataStore(":memory:");
    const filler = "x".repeat(CHANGES_PART_CHARS / 2);
    for (const name of ["a", "b", "c", "d", "e"]) await addObject(metastore, "docs", name, { filler });
    expect([...metastore.changes({})].map(({ versions }) => versions.length)).toEqual([2, 2, 1]);
  });

  it("is complete after a comparison with all members, until it is restored from a backup", async () => {
    const metastore = await openMetadataStore(":memory:");
    const seen = [metastore.isComplete];
    for (const name of ["markComplete", "markIncomplete"] as const) {
      await metastore.write(name);
      seen.push(metastore.isComplete);
    }
    expect(seen).toEqual([false, true, false]);
  });
});

describe("in a file", () => {
  const folders = new TemporaryFolders();
  const newPath = async () => join(await folders.make(), "files.sqlite");
  afterAll(() => folders.removeAll());

  it("keeps what was written, and begins a new series of changes", async () => {
    const path = await newPath();
    for (const name of ["a", "b"]) {
      const metastore = await openMetadataStore(path);
      const version = { id: metastore.newId(), bucket: "docs", name, expiresMs: null, sizeBytes: 0, details: "{}" };
      await metastore.write("begin", version);
      await metastore.write("publish", version.id);
      await metastore.close();
    }
    const metastore = await openMetadataStore(path);
    expect(metastore.table.list("docs", { limit: 9 }).files.map(({ name }) => name)).toEqual(["a", "b"]);
    expect(Object.values(metastore.table.versionVector())).toEqual([2, 2]);
    await metastore.close();
  });

  it("lets macOS write changes to the disk itself", async () => {
    const table = openTable(await newPath(), "a series");
    expect(table["db"].prepare("PRAGMA fullfsync").get()).toEqual({ fullfsync: 1 });
    table.close();
  });

  it("renames a damaged file and begins again", async () => {
    const path = await newPath();
    writeFileSync(path, "not a database, but long enough to look like one ".repeat(100));
    const metastore = await openMetadataStore(path);
    expect(metastore.table.buckets()).toEqual([]);
    await metastore.close();
  });

  it("acknowledges no change after its file was replaced by a copy", async () => {
    const path = await newPath();
    const metastore = await openMetadataStore(path);
    await addObject(metastore, "docs", "a");
    cpSync(path, `${path}.copy`);
    rmSync(path);
    cpSync(`${path}.copy`, path);
    await expect(metastore.write("remove", "docs", "a")).rejects.toMatchObject({
      code: "STORAGE_FAILED",
      message: expect.stringContaining("deleted or replaced while the node was running: restart the node"),
    });
    await metastore.close();
  });

  it("writes its content again after its file was deleted", async () => {
    const path = await newPath();
    const metastore = await openMetadataStore(path);
    await addObject(metastore, "docs", "a");
    for (const end of ["", "-wal", "-shm"]) rmSync(path + end);
    await expect(addObject(metastore, "docs", "b")).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    await until(() => addObject(metastore, "docs", "c"));
    await metastore.close();
    const again = await openMetadataStore(path);
    expect(again.table.find("docs", "a")).not.toBeNull();
    expect(again.table.find("docs", "c")).not.toBeNull();
    await again.close();
  });

  it("begins again if its file is corrupt and peers have the metadata", async () => {
    const path = await newPath();
    const metastore = await openMetadataStore(path);
    for (let i = 0; i < 200; i++) await addObject(metastore, "docs", `file ${i}`);
    await metastore.write("markComplete");
    await metastore.close();
    openTable(path, "checkpoint").close(); // moves all pages from the log into the file
    const bytes = readFileSync(path);
    const pageOfRows = Math.floor(bytes.lastIndexOf('"sum":') / 4_096) * 4_096;
    writeFileSync(path, bytes.fill(0, pageOfRows, pageOfRows + 4_096));
    const damaged = await openMetadataStore(path);
    hooksOf(damaged).clockView = () => ({ self: "a", joined: true, nodes: [{ uuid: "a" }, { uuid: "b" }] }) as never;
    const readAll = () => [...damaged.changes({})];
    expect(readAll).toThrow("is damaged on this node");
    expect(() => damaged.table.list("docs", { limit: 1_000 })).toThrow("is damaged on this node");
    await until(() => addObject(damaged, "docs", "new"));
    expect(damaged.isComplete).toBe(false);
    expect(readAll().flatMap(({ versions }) => versions)).toHaveLength(1);
    await damaged.close();
  });

  it("sends no full copy to a peer that would delete objects which are missing through corruption", async () => {
    const path = await newPath();
    const metastore = await openMetadataStore(path);
    for (const name of ["a", "b"]) await addObject(metastore, "docs", name);
    const disk = new DatabaseSync(path);
    disk.exec("UPDATE series SET purged = 1");
    expect([...metastore.changes({})].flatMap(({ versions }) => versions)).toHaveLength(2);
    disk.exec("DELETE FROM versions WHERE name = 'a'");
    disk.close();
    expect(() => [...metastore.changes({})]).toThrow("the metadata database is damaged");
    await metastore.close();
  });

  it("does not open a database that a later release wrote", async () => {
    const path = await newPath();
    const later = new DatabaseSync(path);
    later.exec("PRAGMA user_version = 5");
    later.close();
    await expect(openMetadataStore(path)).rejects.toThrow("a later version of cask wrote it");
  });

  it("rejects if the folder is missing", async () => {
    await expect(openMetadataStore(join(await newPath(), "x"))).rejects.toMatchObject({ code: "STORAGE_FAILED" });
  });
});
