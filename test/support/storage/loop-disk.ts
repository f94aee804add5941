import { execFile, execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { mkdir, truncate, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";

const execute = promisify(execFile);
const PROBE_BYTES = 8 * 1024 * 1024;
const MAKE_EXT4 = ["-q", "-F", "-m", "0", "-E", "lazy_itable_init=0"];

/** Returns in one line why no disk image can be mounted on this machine, or null. */
export function whyNoLoopDisk(): string | null {
  if (process.platform !== "linux" || process.getuid?.() !== 0) return "needs Linux and root, to mount a disk image";
  const folder = mkdtempSync(join(tmpdir(), "cask-probe-"));
  const image = join(folder, "image");
  const mounted = join(folder, "mounted");
  try {
    mkdirSync(mounted);
    writeFileSync(image, "");
    truncateSync(image, PROBE_BYTES);
    for (const [command, ...rest] of [
      ["mkfs.ext4", ...MAKE_EXT4, image],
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
export async function makeImage(image: string, sizeBytes: number, more: readonly string[] = []): Promise<void> {
  await writeFile(image, "");
  await truncate(image, sizeBytes);
  await execute("mkfs.ext4", [...MAKE_EXT4, ...more, image]);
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
