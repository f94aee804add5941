import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdir, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { systemCode } from "../../../src/core/errors.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { KIB, MIB } from "../../../src/core/limits.ts";
import { SystemRandom } from "../../../src/core/random.ts";
import { Ballast } from "../../../src/dht/storage/disk/ballast.ts";
import { systemFiles } from "../../../src/dht/storage/fs/file-system.ts";
import { isUnreadable } from "../../../src/dht/storage/fs/storage-error.ts";
import { addObject } from "../../support/metadata/rows.ts";
import { makeImage, whileMounted } from "../../support/storage/loop-disk.ts";
import { openTiers } from "../../support/storage/real-tiers.ts";
import {
  backUp,
  describeIfPossible,
  expectFull,
  folders,
  keysOf,
  makeRoom,
  on,
  pathIn,
  testFullDatabase,
  whileOpen,
} from "../../support/storage/real-volumes.ts";
import { bytesOf, fetchBlob, storeBlob } from "../../support/storage/store-blob.ts";
import { exhaust } from "../../support/storage/volume-kinds.ts";

jest.setTimeout(120_000);
afterAll(() => folders.removeAll());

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
  testFullDatabase("quota");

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
