import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** A folder as JSON, for fixtures. Unlike Git, it keeps empty directories. */
export interface PackedFolder {
  readonly directories: readonly string[];
  /** Base64, by relative path. */
  readonly files: Record<string, string>;
}

export function packFolder(folder: string): PackedFolder {
  const directories: string[] = [];
  const files: PackedFolder["files"] = {};
  for (const path of readdirSync(folder, { recursive: true, encoding: "utf8" })) {
    if (statSync(join(folder, path)).isFile()) files[path] = readFileSync(join(folder, path), "base64");
    else directories.push(path);
  }
  return { directories, files };
}

export function unpackFolder({ directories, files }: PackedFolder, folder: string): void {
  for (const path of directories) mkdirSync(join(folder, path), { recursive: true });
  for (const [path, content] of Object.entries(files)) writeFileSync(join(folder, path), content, "base64");
}
