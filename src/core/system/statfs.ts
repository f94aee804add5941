/** What the result of `statfs` says about a file system, and what it leaves out. */

import { existsSync, readdirSync } from "node:fs";

const BTRFS_MAGIC = 0x9123683e;
const SYSFS = "/sys/fs/btrfs";

export function isBtrfs({ type }: { readonly type: number }): boolean {
  return type === BTRFS_MAGIC;
}

/**
 * False if no Btrfs volume of this machine has quotas, which `statfs` does not reflect. Linux lists them since 5.9, and
 * has the link `bdi` since the same release, so a volume without that link may have them too.
 */
export function mayHaveBtrfsQuotas(): boolean {
  try {
    const volumes = readdirSync(SYSFS).filter((name) => name !== "features");
    return volumes.some((name) => existsSync(`${SYSFS}/${name}/qgroups`) || !existsSync(`${SYSFS}/${name}/bdi`));
  } catch (_noSysfs) {
    return true;
  }
}
