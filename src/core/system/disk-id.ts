import { hash } from "node:crypto";
import { existsSync, readdirSync, readFileSync, realpathSync, statSync } from "node:fs";
import { hostname } from "node:os";
import path from "node:path";
import { mountEntryOf } from "./mount-table.ts";

const BLOCK_DEVICES = "/sys/class/block";

/**
 * Returns a text that is equal for the folders of one disk, also in different containers, until the machine restarts.
 * Returns undefined if the folder can't be read. What a hypervisor or a controller hides stays unknown.
 */
export function diskIdOf(folder: string): string | undefined {
  try {
    const real = realpathSync(folder);
    const disk = diskOfMount(real) ?? statSync(real).dev;
    return hash("sha256", `${kernelId()} ${disk}`).slice(0, 16);
  } catch (_unreadable) {
    return undefined;
  }
}

/** The device number would differ for each partition, logical volume, Btrfs subvolume and ZFS dataset of a disk. */
function diskOfMount(real: string): string | undefined {
  const { type, source = "" } = mountEntryOf(real) ?? {};
  if (type === "zfs") return `pool ${source.split("/")[0]}`;
  if (!source.startsWith("/dev/")) return undefined;
  // A container has no device files, so there a name in /dev/mapper stays unresolved.
  return diskBelow(path.basename(existsSync(source) ? realpathSync(source) : source));
}

/** An array of several disks counts as a disk of its own. */
function diskBelow(device: string): string {
  const folder = path.join(BLOCK_DEVICES, device);
  if (existsSync(path.join(folder, "partition"))) return diskBelow(path.basename(path.dirname(realpathSync(folder))));
  const membersFolder = path.join(folder, "slaves");
  const [member, ...others] = existsSync(membersFolder) ? readdirSync(membersFolder) : [];
  return member !== undefined && others.length === 0 ? diskBelow(member) : device;
}

/** Containers have host names of their own, but share the boot id of their host. */
function kernelId(): string {
  const bootId = "/proc/sys/kernel/random/boot_id";
  return existsSync(bootId) ? readFileSync(bootId, "utf8") : hostname();
}
