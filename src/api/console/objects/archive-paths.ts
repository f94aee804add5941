/**
 * Turns an object key into a safe path. A key may contain `..`, backslashes or a drive letter, with which an entry
 * could escape from the folder into which the archive is unpacked.
 */
export function safePath(name: string): string {
  const parts = name
    .replaceAll("\\", "_")
    .replace(/^(\w):/, "$1_")
    .split("/");
  return parts.map((part) => (/^\.{0,2}$/.test(part) ? "_".repeat(part.length || 1) : part)).join("/");
}

/** Gives each file of an archive a path that no other file has, and no folder. */
export class ArchivePaths {
  private readonly names: ReadonlySet<string>;
  private readonly sorted: readonly string[];
  private readonly renamed = new Set<string>();

  constructor(names: readonly string[]) {
    this.names = new Set(names);
    this.sorted = names.map(safePath).sort();
  }

  /** Must be called once for each file. The file `report` beside `report/1.txt` becomes `report~0`. */
  ofFile(name: string): string {
    let path = safePath(name);
    if (path === name && !this.isFolder(path)) return path;
    while (this.names.has(path) || this.renamed.has(path) || this.isFolder(path)) path += `~${this.renamed.size}`;
    this.renamed.add(path);
    return path;
  }

  private isFolder(path: string): boolean {
    const begin = `${path}/`;
    let low = 0;
    let high = this.sorted.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.sorted[middle] as string) < begin) low = middle + 1;
      else high = middle;
    }
    return this.sorted[low]?.startsWith(begin) ?? false;
  }
}
