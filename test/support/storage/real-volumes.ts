import { execFileSync, spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { MIB } from "../../../src/core/limits.ts";
import type { MetadataStore } from "../../../src/model/metadata/store/metadata-store.ts";
import { openMetadataStore } from "../../conformance/metadata-store.ts";
import { addObject } from "../metadata/rows.ts";
import { TemporaryFolders } from "../processes/temporary-folder.ts";
import { whyNoLoopDisk } from "./loop-disk.ts";
import { exhaust, onVolume, type VolumeKind } from "./volume-kinds.ts";

const missing = ["sqlite3", "mergerfs"].find((program) => spawnSync(program, ["--version"]).error);
const reason = missing ? `needs ${missing}` : whyNoLoopDisk("btrfs");
if (reason) console.log(`real file systems: skipped, ${reason}`);
export const describeIfPossible = reason ? describe.skip : describe;
export const folders = new TemporaryFolders();

export async function on(kind: VolumeKind, work: (mounted: string) => Promise<void>): Promise<void> {
  const scratch = await folders.make();
  const mounted = join(scratch, "mounted");
  const sizeBytes = kind === "btrfs" ? 160 * MIB : 48 * MIB;
  await onVolume({ kind, sizeBytes, scratch, mounted }, () => work(mounted));
}

/** Undoes `exhaust`. */
export async function makeRoom(mounted: string): Promise<void> {
  await rm(join(mounted, "other"));
  execFileSync("sync", ["-f", mounted]);
}

export const pathIn = (mounted: string) => join(mounted, "files.sqlite");
export const keysOf = (metastore: MetadataStore) =>
  metastore.table.list("docs", { limit: 9 }).files.map(({ name }) => name);

/** Returns the error message of `sqlite3 .backup`, which is empty after a success. */
export async function backUp(mounted: string): Promise<string> {
  const command = `.backup ${join(await folders.make(), "copy")}`;
  return spawnSync("sqlite3", [pathIn(mounted), command], { encoding: "utf8" }).stderr;
}

export async function whileOpen(mounted: string, work: (metastore: MetadataStore) => Promise<void>): Promise<void> {
  const metastore = await openMetadataStore(pathIn(mounted));
  await work(metastore).finally(() => metastore.close());
}

export async function expectFull(metastore: MetadataStore): Promise<void> {
  const adding = addObject(metastore, "docs", "refused", { filler: "x".repeat(2 * MIB) });
  await expect(adding).rejects.toMatchObject({ code: "NO_SPACE" });
}

export function testFullDatabase(...kinds: VolumeKind[]): void {
  test.each(kinds)("survives a full disk, and locks sqlite3 out only meanwhile: %s", (kind) =>
    on(kind, async (mounted) => {
      await whileOpen(mounted, async (metastore) => {
        await addObject(metastore, "docs", "a");
        expect(await backUp(mounted)).toBe("");
        const interrupted = metastore.listForBackup({ withNoncurrent: false });
        interrupted.next();
        await exhaust(mounted);
        await expectFull(metastore);
        expect(() => [...interrupted]).toThrow("reopened");
        // This opens and closes another connection, which must not drop the lock.
        expect([...metastore.listForBackup({ withNoncurrent: false })]).not.toEqual([]);
        expect(await backUp(mounted)).toContain("locked");
      });
      expect(existsSync(`${pathIn(mounted)}-wal`)).toBe(true);
      await whileOpen(mounted, async (metastore) => {
        expect(keysOf(metastore)).toEqual(["a"]);
        await makeRoom(mounted);
        await addObject(metastore, "docs", "b");
        await metastore.unlockIfRoom(false);
        expect(await backUp(mounted)).toBe("");
        await addObject(metastore, "docs", "c");
      });
      await whileOpen(mounted, async (metastore) => expect(keysOf(metastore)).toEqual(["a", "b", "c"]));
    }),
  );
}
