import { realpath, stat, statfs } from "node:fs/promises";
import path from "node:path";
import { systemCode } from "../../../core/errors.ts";
import { mountEntryOf } from "../../../core/system/mount-table.ts";

/** Where a folder is, or would be created. */
export interface Mount {
  /** The folder itself, or the nearest one above it that exists. */
  readonly existing: string;
  /** Whether `existing` is a mount point other than the root. */
  readonly isMountPoint: boolean;
  /** The number of folders in the path of the mount point: 0 on the root file system. Unmounting a drive lowers it. */
  readonly depth: number;
  /**
   * See `MountEntry`. A container gets its folder as a mount point even if the host has not mounted the drive. But that
   * folder then lies inside the host's root file system, so unmounting a drive raises this number.
   */
  readonly bindDepth?: number | undefined;
}

export async function mountOf(folder: string): Promise<Mount> {
  const real = await realpath(folder).catch((error: unknown) => {
    if (systemCode(error) !== "ENOENT") throw error;
  });
  if (!real) return mountOf(path.dirname(folder));
  const [{ dev }, own, root] = await Promise.all([stat(real), statfs(real), statfs("/")]);
  // In a container, a folder of the host's root file system is a mount point too, but has the size of the root.
  let top = own.blocks === root.blocks && own.files === root.files ? path.parse(real).root : real;
  while (top !== path.dirname(top) && (await stat(path.dirname(top))).dev === dev) top = path.dirname(top);
  const depth = top.split(path.sep).slice(1).filter(Boolean).length;
  return { existing: folder, isMountPoint: depth > 0 && top === real, depth, bindDepth: mountEntryOf(real)?.bindDepth };
}
