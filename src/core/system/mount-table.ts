import { readFileSync } from "node:fs";
import path from "node:path";

export interface MountEntry {
  readonly mountPoint: string;
  /** The device, dataset or share. */
  readonly source: string;
  /** The file system, such as `ext4` or `fuse.sshfs`. */
  readonly type: string;
  /**
   * How many folders below the top of its file system, or of its Btrfs subvolume, the mount begins. It is 0 except for
   * a bind mount.
   */
  readonly bindDepth: number;
}

/** Returns the mount that holds a path without symbolic links. Undefined on systems other than Linux. */
export function mountEntryOf(realPath: string, table = readMountTable()): MountEntry | undefined {
  let found: MountEntry | undefined;
  for (const line of table.split("\n")) {
    const [ofMount = "", ofFileSystem = ""] = line.split(" - ");
    const [_id, _parent, _device, root = "", escaped] = ofMount.split(" ");
    if (escaped === undefined) continue;
    const mountPoint = unescaped(escaped);
    const holdsPath = mountPoint === "/" || `${realPath}/`.startsWith(`${mountPoint}/`);
    // Of two mounts at one place, the later one covers the other.
    if (!holdsPath || mountPoint.length < (found?.mountPoint.length ?? 0)) continue;
    const [type = "", source = "", options = ""] = ofFileSystem.split(" ");
    const subvolume = /(?:^|,)subvol=([^,]*)/.exec(options)?.[1] ?? "";
    found = { mountPoint, source, type, bindDepth: Math.max(0, depthOf(root) - depthOf(subvolume)) };
  }
  return found;
}

/** Returns where /etc/fstab mounts drives, shares and folders. A file system in memory has no data to miss. */
export function mountPointsOfFstab(fstab: string): string[] {
  return fstab.split("\n").flatMap((line) => {
    const [source = "", escaped = "", type] = line.trim().split(/\s+/);
    const isEntry = !source.startsWith("#") && escaped.startsWith("/");
    return isEntry && type !== "tmpfs" ? path.resolve(unescaped(escaped)) : [];
  });
}

/** Both tables write a space in a path as `\040`. */
function unescaped(field: string): string {
  return field.replaceAll(/\\([0-7]{3})/g, (_all, octal) => String.fromCharCode(Number.parseInt(octal, 8)));
}

function depthOf(folder: string): number {
  return folder.split("/").filter(Boolean).length;
}

function readMountTable(): string {
  try {
    return readFileSync("/proc/self/mountinfo", "utf8");
  } catch (_notLinux) {
    return "";
  }
}
