/**
 * The memory limits that Linux control groups put on this process. `process.constrainedMemory()` would take a
 * reservation for a limit, and miss the limit of a parent, such as a systemd slice or an ECS task.
 */
import { readFileSync } from "node:fs";

/** Returns the empty string if the file can't be read. */
export type ReadText = (path: string) => string;

export interface CgroupLimit {
  readonly limitBytes: number;
  /** The file that has the limit. */
  readonly path: string;
  /** What all processes in the group use, without the page cache. */
  readonly usedBytes: number;
}

const VERSION_1 = {
  membership: /^\d+:(?:\w+,)*memory(?:,\w+)*:(.*)$/m,
  mount: "/sys/fs/cgroup/memory",
  limitFiles: ["memory.limit_in_bytes"],
  usageFields: ["total_rss"],
};

const VERSION_2 = {
  membership: /^0::(.*)$/m,
  mount: "/sys/fs/cgroup",
  // Above `memory.high`, a process is not killed, but throttled until it all but stops.
  limitFiles: ["memory.max", "memory.high"],
  // Only this version charges socket buffers to the limit.
  usageFields: ["anon", "sock"],
};

type Hierarchy = typeof VERSION_1;

/** Returns the limits of the process's own group and of its ancestors. There are none except on Linux. */
export function cgroupLimits(read: ReadText = textOrEmpty): CgroupLimit[] {
  const memberships = read("/proc/self/cgroup");
  for (const hierarchy of [VERSION_1, VERSION_2]) {
    const group = hierarchy.membership.exec(memberships)?.[1];
    if (group === undefined) continue;
    const folders = foldersUpFrom(group, hierarchy.mount);
    const visible = folders.flatMap((folder) => limitsIn(folder, hierarchy, read));
    return hierarchy === VERSION_1 ? [...visible, ...inheritedLimit(folders, read)] : visible;
  }
  return [];
}

/** A container often has its own group mounted as the root, so that only the last of these folders exists. */
function foldersUpFrom(group: string, mount: string): string[] {
  const folders = [mount];
  for (const name of group.split("/")) {
    if (name !== "") folders.unshift(`${folders[0]}/${name}`);
  }
  return folders;
}

function limitsIn(folder: string, hierarchy: Hierarchy, read: ReadText): CgroupLimit[] {
  return hierarchy.limitFiles.flatMap((name) => {
    const path = `${folder}/${name}`;
    const limitBytes = Number(read(path));
    if (!isLimit(limitBytes)) return [];
    return [{ limitBytes, path, usedBytes: usageIn(read(`${folder}/memory.stat`), hierarchy) }];
  });
}

/** Version 1 also reports the lowest limit of all ancestors, including those that a container can't see. */
function inheritedLimit(folders: readonly string[], read: ReadText): CgroupLimit[] {
  for (const folder of folders) {
    const path = `${folder}/memory.stat`;
    const stat = read(path);
    if (stat === "") continue;
    const limitBytes = fieldOf(stat, "hierarchical_memory_limit");
    return isLimit(limitBytes) ? [{ limitBytes, path, usedBytes: usageIn(stat, VERSION_1) }] : [];
  }
  return [];
}

/** For no limit, version 1 has a number near 2^63, and version 2 the word `max`. */
function isLimit(bytes: number): boolean {
  return Number.isSafeInteger(bytes) && bytes > 0;
}

function usageIn(stat: string, { usageFields }: Hierarchy): number {
  return usageFields.reduce((sum, name) => sum + fieldOf(stat, name), 0);
}

function fieldOf(stat: string, name: string): number {
  return Number(new RegExp(`^${name} (\\d+)$`, "m").exec(stat)?.[1] ?? 0);
}

export function textOrEmpty(path: string): string {
  try {
    return readFileSync(path, "latin1");
  } catch (_absent) {
    return "";
  }
}
