import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { mkdir, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { systemCode } from "../../../src/core/errors.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { KIB, MIB } from "../../../src/core/limits.ts";
import { SystemRandom } from "../../../src/core/random.ts";
import { Ballast } from "../../../src/dht/storage/disk/ballast.ts";
import { systemFiles } from "../../../src/dht/storage/fs/file-system.ts";
import { isUnreadable } from "../../../src/dht/storage/fs/storage-error.ts";
import type { MetadataStore } from "../../../src/model/metadata/store/metadata-store.ts";
import { openMetadataStore } from "../../conformance/metadata-store.ts";
import { firstOrAll } from "../../support/long-run.ts";
import { addObject } from "../../support/metadata/rows.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { makeImage, whileMounted, whyNoLoopDisk } from "../../support/storage/loop-disk.ts";
import { openTiers } from "../../support/storage/real-tiers.ts";
import { bytesOf, fetchBlob, storeBlob } from "../../support/storage/store-blob.ts";
import { exhaust, onVolume, type VolumeKind } from "../../support/storage/volume-kinds.ts";

const missing = ["sqlite3", "mergerfs"].find((program) => spawnSync(program, ["--version"]).error);
const reason = missing ? `needs ${missing}` : whyNoLoopDisk("btrfs");
if (reason) console.log(`real file systems: skipped, ${reason}`);
const describeIfPossible = reason ? describe.skip : describe;

jest.setTimeout(120_000);
const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

async function on(kind: VolumeKind, work: (mounted: string) => Promise<void>): Promise<void> {
  const scratch = await folders.make();
  const mounted = join(scratch, "mounted");
  const sizeBytes = kind === "btrfs" ? 160 * MIB : 48 * MIB;
  await onVolume({ kind, sizeBytes, scratch, mounted }, () => work(mounted));
}

/** Undoes `exhaust`. */
async function makeRoom(mounted: string): Promise<void> {
  await rm(join(mounted, "other"));
  execFileSync("sync", ["-f", mounted]);
}

describeIfPossible("the kernel's error", () => {
  test("at a quota is EDQUOT", () =>
    on("quota", async (mounted) => {
      expect(systemCode(await exhaust(mounted))).toBe("EDQUOT");
    }));

  test.each([
    { code: "EUCLEAN", damage: "set_inode_field folder/file block[0] 0" },
    { code: "EBADMSG", damage: "zap_block -f folder -o 100 -l 1 -p 7 0" },
  ])("$code means that a file is unreadable", async ({ code, damage }) => {
    const scratch = await folders.make();
    const image = join(scratch, "image");
    const mounted = join(scratch, "mounted");
    await mkdir(join(mounted, "folder"), { recursive: true });
    await writeFile(join(mounted, "folder/file"), "content");
    await makeImage(image, 8 * MIB, ["-O", "metadata_csum", "-e", "continue", "-d", mounted]);
    execFileSync("debugfs", ["-w", "-R", damage, image], { stdio: "pipe" });
    const error = await whileMounted(image, mounted, () =>
      readFile(join(mounted, "folder/file")).catch((thrown) => thrown),
    );
    expect(systemCode(error)).toBe(code);
    expect(isUnreadable(error)).toBe(true);
  });
});

describeIfPossible("a data folder", () => {
  const open = (mounted: string) =>
    openTiers(join(mounted, "root"), "segments", { random: new SystemRandom(), onNotice: () => undefined });

  test("gets room on Btrfs from a ballast that is one extent", () =>
    on("btrfs", async (mounted) => {
      await writeFile(join(mounted, "ballast"), Buffer.alloc(8 * MIB + 1), { flush: true });
      const ballast = new Ballast(systemFiles, join(mounted, "ballast"), jest.fn());
      await ballast.measure();
      await exhaust(mounted);
      expect(await ballast.release()).toBe(true);
      await writeFile(join(mounted, "new"), Buffer.alloc(MIB), { flush: true });
    }));

  test("opens at a quota without a checkpoint, counts as full after a failed write, and recovers", () =>
    on("quota", async (mounted) => {
      const blob = bytesOf(KIB, 1);
      const former = await open(mounted);
      await storeBlob(former, blob);
      await former.close();
      await rm(join(mounted, "root/segments/checkpoint"));
      execFileSync("btrfs", ["qgroup", "limit", "4096", mounted]);

      const backend = await open(mounted);
      try {
        expect(backend.hasLost).toBe(false);
        expect(await fetchBlob(backend, keyOfBytes(blob))).toEqual(blob);
        // The start could not make sure that this record is durable.
        await expect(storeBlob(backend, blob)).rejects.toMatchObject({ code: "NO_SPACE" });
        expect((await backend.space()).freeBytes).toBe(0);
        execFileSync("btrfs", ["quota", "disable", mounted]);
        await storeBlob(backend, blob);
      } finally {
        await backend.close();
      }
    }));
});

describeIfPossible("the metadata database", () => {
  const pathIn = (mounted: string) => join(mounted, "files.sqlite");
  const keysOf = (metastore: MetadataStore) => metastore.table.list("docs", { limit: 9 }).files.map(({ name }) => name);

  /** Returns the error message of `sqlite3 .backup`, which is empty after a success. */
  async function backUp(mounted: string): Promise<string> {
    const command = `.backup ${join(await folders.make(), "copy")}`;
    return spawnSync("sqlite3", [pathIn(mounted), command], { encoding: "utf8" }).stderr;
  }

  async function whileOpen(mounted: string, work: (metastore: MetadataStore) => Promise<void>): Promise<void> {
    const metastore = await openMetadataStore(pathIn(mounted));
    await work(metastore).finally(() => metastore.close());
  }

  async function expectFull(metastore: MetadataStore): Promise<void> {
    const adding = addObject(metastore, "docs", "refused", { filler: "x".repeat(2 * MIB) });
    await expect(adding).rejects.toMatchObject({ code: "NO_SPACE" });
  }

  test.each(firstOrAll<VolumeKind>(1, ["quota", "btrfs"]))(
    "survives a full disk, and locks sqlite3 out only meanwhile: %s",
    (kind) =>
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

  test("refuses writes on full Btrfs while sqlite3 has it open", () =>
    on("btrfs", (mounted) =>
      whileOpen(mounted, async (metastore) => {
        await addObject(metastore, "docs", "a");
        const shell = spawn("sqlite3", [pathIn(mounted)]);
        const closed = once(shell, "close");
        try {
          shell.stdin.write("SELECT count(*) FROM versions;\n");
          await once(shell.stdout, "data");
          await exhaust(mounted);
          await expectFull(metastore);
          expect(keysOf(metastore)).toEqual(["a"]);
        } finally {
          shell.stdin.end();
          await closed;
        }
        await makeRoom(mounted);
        await addObject(metastore, "docs", "b");
        expect(keysOf(metastore)).toEqual(["a", "b"]);
      }),
    ));

  test("works on mergerfs without the page cache, and loses nothing to a visit of sqlite3", () =>
    on("mergerfs", async (mounted) => {
      await whileOpen(mounted, async (metastore) => {
        await addObject(metastore, "docs", "a");
        await backUp(mounted);
        await addObject(metastore, "docs", "b");
      });
      await whileOpen(mounted, async (metastore) => expect(keysOf(metastore)).toEqual(["a", "b"]));
    }));
});
