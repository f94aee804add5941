import { execFile, execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { mkdir, truncate, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { MIB } from "../../../src/core/limits.ts";

const execute = promisify(execFile);
const MAKE_EXT4 = ["-q", "-F", "-m", "0", "-E", "lazy_itable_init=0"];

export const FILE_SYSTEMS = ["ext4", "xfs", "btrfs"] as const;
export type FileSystemName = (typeof FILE_SYSTEMS)[number];

const MKFS = {
  ext4: { flags: MAKE_EXT4, leastBytes: 8 * MIB },
  xfs: { flags: ["-q"], leastBytes: 300 * MIB },
  btrfs: { flags: ["-q"], leastBytes: 128 * MIB },
};

/** Returns in one line why no disk image can be mounted on this machine, or null. */
export function whyNoLoopDisk(fileSystem: FileSystemName = "ext4"): string | null {
  if (process.platform !== "linux" || process.getuid?.() !== 0) return "needs Linux and root, to mount a disk image";
  const folder = mkdtempSync(join(tmpdir(), "cask-probe-"));
  const image = join(folder, "image");
  const mounted = join(folder, "mounted");
  try {
    mkdirSync(mounted);
    writeFileSync(image, "");
    truncateSync(image, MKFS[fileSystem].leastBytes);
    for (const [command, ...rest] of [
      [`mkfs.${fileSystem}`, ...MKFS[fileSystem].flags, image],
      ["mount", "-o", "loop", image, mounted],
      ["umount", mounted],
    ] as const) {
      execFileSync(command, rest, { stdio: "pipe" });
    }
    return null;
  } catch (error) {
    return `no disk image can be mounted here: ${String(error).split("\n")[0]}`;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Creates a file with an empty ext4 file system without reserved blocks. `more`: options of mkfs. */
export function makeImage(image: string, sizeBytes: number, more: readonly string[] = []): Promise<void> {
  return makeImageOf("ext4", image, sizeBytes, more);
}

export async function makeImageOf(
  fileSystem: FileSystemName,
  image: string,
  sizeBytes: number,
  more: readonly string[] = [],
): Promise<void> {
  await writeFile(image, "");
  await truncate(image, sizeBytes);
  await execute(`mkfs.${fileSystem}`, [...MKFS[fileSystem].flags, ...more, image]);
}

/** Calls `work` while the image is mounted. `options` are those of mount, for example `ro`. */
export async function whileMounted<T>(
  image: string,
  mounted: string,
  work: () => Promise<T>,
  options: readonly string[] = [],
): Promise<T> {
  await mkdir(mounted, { recursive: true });
  await execute("mount", ["-o", ["loop", ...options].join(","), image, mounted]);
  try {
    return await work();
  } finally {
    await unmount(mounted);
  }
}

/**
 * Rejects if a file is still open. The mount point is removed anyway, so that a failed test leaves
 * nothing behind.
 */
export async function unmount(mounted: string): Promise<void> {
  try {
    await execute("umount", [mounted]);
  } catch (error) {
    await execute("umount", ["-l", mounted]);
    throw error;
  }
}

/**
 * Stops all writes to the image. The page cache can still be read. ext4 behaves like this when its
 * disk fails: it becomes read-only, even for files that are open for writing.
 *
 * Call it before copying the image. A copy made during writes has a journal that is newer than its data, which no real
 * disk has. Disks that ignore flushes, or reorder writes between two of them, are not simulated.
 */
export async function cutOff(mounted: string): Promise<void> {
  await execute("mount", ["-o", "remount,abort", mounted]);
}

/** Makes every access to an ext4 or XFS file system fail with EIO, as when its disk has died. `xfs_io` comes with `mkfs.xfs`. */
export async function shutDown(mounted: string): Promise<void> {
  await execute("xfs_io", ["-x", "-c", "shutdown", mounted]);
}
