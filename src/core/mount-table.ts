import { readFileSync } from "node:fs";

export interface MountEntry {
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
  let foundAt = "";
  for (const line of table.split("\n")) {
    const [ofMount = "", ofFileSystem = ""] = line.split(" - ");
    const [_id, _parent, _device, root = "", escaped] = ofMount.split(" ");
    if (escaped === undefined) continue;
    const mountPoint = escaped.replaceAll(/\\([0-7]{3})/g, (_all, octal) =>
      String.fromCharCode(Number.parseInt(octal, 8)),
    );
    const holdsPath = mountPoint === "/" || `${realPath}/`.startsWith(`${mountPoint}/`);
    // Of two mounts at one place, the later one covers the other.
    if (!holdsPath || mountPoint.length < foundAt.length) continue;
    const [type = "", _source, options = ""] = ofFileSystem.split(" ");
    const subvolume = /(?:^|,)subvol=([^,]*)/.exec(options)?.[1] ?? "";
    found = { type, bindDepth: Math.max(0, depthOf(root) - depthOf(subvolume)) };
    foundAt = mountPoint;
  }
  return found;
}

function depthOf(path: string): number {
  return path.split("/").filter(Boolean).length;
}

function readMountTable(): string {
  try {
    return readFileSync("/proc/self/mountinfo", "utf8");
  } catch (_notLinux) {
    return "";
  }
}
