import * as fs from "node:fs";
import path from "node:path";
import { checkBucket } from "../../core/bucket-name.ts";
import { cannotStart } from "./variables.ts";

/** The data folder within DIR. No bucket can have this name. */
export const OWN_FOLDER = ".cask";

const FOLDERS_MAX_COUNT = 64;

/** Returns the folders of a server. Throws BAD_CONFIG, and changes nothing, if one belongs to MinIO. */
export function foldersIn(given: readonly string[]): [string, ...string[]] {
  const folders = given.flatMap((word) => expanded(word, FOLDERS_MAX_COUNT)).map(unlessOfMinio);
  const [first, ...others] = folders;
  if (first === undefined) throw cannotStart("name the folder for the files: cask server /data");
  if (new Set(folders).size < folders.length) throw cannotStart("a folder is named twice");
  if (folders.length > FOLDERS_MAX_COUNT) throw cannotStart(`name at most ${FOLDERS_MAX_COUNT} folders`);
  return [first, ...others];
}

/** `/disk{1...4}` stands for four folders. Zeros before the first number stay. */
export function expanded(word: string, maxCount: number): string[] {
  const [range, from = "", to = ""] = /\{([^{}.]*)\.{2,}([^{}.]*)\}/.exec(word) ?? [];
  if (range === undefined) return [word];
  const length = /^\{\d+\.{3}\d+\}$/.test(range) ? Number(to) - Number(from) + 1 : 0;
  const rest = length > 0 ? expanded(word.slice(word.indexOf(range) + range.length), maxCount) : [];
  if (rest.length === 0 || length * rest.length > maxCount) {
    throw cannotStart(`${word}: expected a range such as {1...4}, of at most ${maxCount} folders`);
  }
  const numbers = Array.from({ length }, (_, i) => String(Number(from) + i).padStart(from.length, "0"));
  return numbers.flatMap((number) => rest.map((end) => word.slice(0, word.indexOf(range)) + number + end));
}

function unlessOfMinio(folder: string): string {
  if (!fs.existsSync(path.join(folder, ".minio.sys"))) return path.resolve(folder);
  throw cannotStart(`${folder} has data of MinIO (.minio.sys), which cask can't read. Nothing was changed.
Give cask an empty folder, run MinIO beside it, and copy each bucket (see docs/moving.md):
  mc alias set old http://MINIO:9000 USER PASSWORD
  mc alias set new http://CASK:9000 USER PASSWORD
  mc mb new/BUCKET && mc mirror old/BUCKET new/BUCKET`);
}

/** Throws BAD_CONFIG if a node that was started in another way has its files here: they would seem lost. */
export function dataFolderIn(folder: string): string {
  const other = ["", ...namesIn(folder)].map((name) => path.join(folder, name)).find(isDataFolder);
  if (other === undefined) return path.join(folder, OWN_FOLDER);
  throw cannotStart(`${other} is the data folder of a node. To serve its files, set CASK_DISK_BACKEND_ROOT=${other}`);
}

/** The folders that stand for buckets. */
export function bucketsIn(folder: string, warn: (text: string) => void): string[] {
  if (isDataFolder(folder)) return [];
  const names = namesIn(folder).filter((name) => !isDataFolder(path.join(folder, name)));
  for (const name of names) {
    if (fs.readdirSync(path.join(folder, name)).length === 0) continue;
    warn(`the files in ${path.join(folder, name)} are not in the bucket ${name}: upload them with a client of S3`);
  }
  return names;
}

function isDataFolder(folder: string): boolean {
  return fs.existsSync(path.join(folder, "cask.json"));
}

function namesIn(folder: string): string[] {
  const entries = fs.existsSync(folder) ? fs.readdirSync(folder, { withFileTypes: true }) : [];
  return entries.filter((entry) => entry.isDirectory() && isBucket(entry.name)).map(({ name }) => name);
}

function isBucket(name: string): boolean {
  try {
    checkBucket(name);
    return true;
  } catch (_otherName) {
    return false;
  }
}

/** The size of the disk on which the folder is, or will be. */
export function diskBytes(folder: string): number {
  if (!fs.existsSync(folder)) return diskBytes(path.dirname(folder));
  const { blocks, bsize } = fs.statfsSync(folder);
  return blocks * bsize;
}

/** Whether the node of this folder has met others. A damaged file is left to the node, which reports it. */
export function knowsMembers(stateFolder: string): boolean {
  const file = path.join(stateFolder, "members.json");
  return fs.existsSync(file) && /"members":\s*\[\s*\{/.test(fs.readFileSync(file, "utf8"));
}
