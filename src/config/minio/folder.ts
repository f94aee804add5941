import * as fs from "node:fs";
import path from "node:path";
import { checkBucket } from "../../core/bucket-name.ts";
import { systemCode } from "../../core/errors.ts";
import { quotedPath } from "../../core/printable.ts";
import { MINIO_FOLDER, TAKEOVER_FILE } from "./takeover-state.ts";
import { cannotStart } from "./variables.ts";

/** The data folder within DIR. No bucket can have this name. */
export const OWN_FOLDER = ".cask";

/** The options of `mkdir` for a server's data. The group keeps its access, because a container's user may change. */
export const PRIVATE_FOLDER = { recursive: true, mode: 0o770 } as const;

const FOLDERS_MAX_COUNT = 64;

/** Limits the search for MinIO's objects in a folder of other files. One object may have 10,000 parts. */
const SEARCHED_MAX_COUNT = 20_000;

/** Returns the folders of a server. Throws BAD_CONFIG. */
export function foldersIn(given: readonly string[]): [string, ...string[]] {
  const folders = given
    .flatMap((pattern) => expanded(pattern, FOLDERS_MAX_COUNT))
    .map((folder) => path.resolve(folder));
  const [first, ...others] = folders;
  if (first === undefined) throw cannotStart("name the data folder: cask server /data");
  if (new Set(folders).size < folders.length) throw cannotStart("a folder is named twice");
  if (folders.length > FOLDERS_MAX_COUNT) throw cannotStart(`name at most ${FOLDERS_MAX_COUNT} folders`);
  return [first, ...others];
}

/** `/disk{1...4}` stands for four folders. Zeros before the first number stay. */
export function expanded(pattern: string, maxCount: number): string[] {
  const [range, from = "", to = ""] = /\{([^{}.]*)\.{2,}([^{}.]*)\}/.exec(pattern) ?? [];
  if (range === undefined) return [pattern];
  const length = /^\{\d+\.{3}\d+\}$/.test(range) ? Number(to) - Number(from) + 1 : 0;
  const rest = length > 0 ? expanded(pattern.slice(pattern.indexOf(range) + range.length), maxCount) : [];
  if (rest.length === 0 || length * rest.length > maxCount) {
    throw cannotStart(`${pattern}: expected a range such as {1...4}, of at most ${maxCount} folders`);
  }
  const numbers = Array.from({ length }, (_, i) => String(Number(from) + i).padStart(from.length, "0"));
  return numbers.flatMap((number) => rest.map((end) => pattern.slice(0, pattern.indexOf(range)) + number + end));
}

/** Throws BAD_CONFIG if a node that was started in another way has its files here: they would seem lost. */
export function dataFolderIn(folder: string): string {
  const other = ["", ...namesIn(folder)].map((name) => path.join(folder, name)).find(isDataFolder);
  if (other === undefined) return path.join(folder, OWN_FOLDER);
  const own = path.join(folder, OWN_FOLDER);
  const ofServer = isServerDrive(folder) ? `. To serve those of this server, set CASK_DISK_BACKEND_ROOT=${own}` : "";
  throw cannotStart(
    `${other} is the data folder of a node. To serve its objects, set CASK_DISK_BACKEND_ROOT=${other}${ofServer}`,
  );
}

/**
 * Throws BAD_CONFIG if a plain node would begin an empty store where data was stored in another way. That data would
 * seem lost, and a server would refuse its drive afterwards.
 */
export function assertOwnFolder(root: string): void {
  if (isDataFolder(root)) return;
  const folders = isBucket(path.basename(root)) ? [root, path.dirname(root)] : [root];
  const drive = folders.find(isServerDrive) ?? (fs.existsSync(path.join(root, MINIO_FOLDER)) && root);
  if (drive)
    throw cannotStart(
      `${drive} holds the data of a server. Start it with \`cask server ${quotedPath(drive)}\`, or choose another folder`,
    );
  const inner = innerDataFolder(root);
  if (inner)
    throw cannotStart(
      `${root} would start empty, but ${inner} is the data folder of a node. Name that to serve its objects, or choose another folder`,
    );
}

function isServerDrive(folder: string): boolean {
  return ["cask.json", "layout.json", "data-location"].some((name) =>
    fs.existsSync(path.join(folder, OWN_FOLDER, name)),
  );
}

function innerDataFolder(folder: string): string | undefined {
  try {
    return namesIn(folder)
      .map((name) => path.join(folder, name))
      .find(isDataFolder);
  } catch (_reportedWhenTheNodeOpensIt) {
    return undefined;
  }
}

/** The folders that stand for buckets. */
export function bucketsIn(folder: string, warn: (text: string) => void): string[] {
  if (isDataFolder(folder)) return [];
  const names = namesIn(folder).filter(
    (name) => isReadable(path.join(folder, name), warn) && !isDataFolder(path.join(folder, name)),
  );
  const has = (...parts: string[]) => fs.existsSync(path.join(folder, ...parts));
  // MinIO's own buckets were taken over once. Their folders must not bring them back after a deletion.
  if (has(MINIO_FOLDER) || has(OWN_FOLDER, TAKEOVER_FILE))
    return names.filter((name) => !has(MINIO_FOLDER, "buckets", name) && isEmpty(path.join(folder, name)));
  for (const name of names) {
    if (isEmpty(path.join(folder, name))) continue;
    warn(`the files in ${path.join(folder, name)} are not in the bucket ${name}: upload them with an S3 client`);
  }
  return names;
}

/** Call it for a new drive without `.minio.sys`. Throws BAD_CONFIG if it has MinIO's objects: they would seem lost. */
export function refuseMinioObjects(folder: string): void {
  const bucket = namesIn(folder).find((name) => hasMinioObject(path.join(folder, name)));
  if (bucket === undefined) return;
  throw cannotStart(
    `${path.join(folder, bucket)} holds objects of MinIO, but ${folder} has no ${MINIO_FOLDER} with its users and bucket settings. Copy that hidden folder too. If it is lost, start MinIO once on ${folder} to make a new one`,
  );
}

function hasMinioObject(bucketFolder: string): boolean {
  let count = 0;
  for (const name of namesBelow(bucketFolder)) {
    if (name === "xl.meta" || name === "xl.json") return true;
    if (++count === SEARCHED_MAX_COUNT) break;
  }
  return false;
}

/** Searches depth first, which reaches an object within a few steps. Skips folders that can't be read. */
function* namesBelow(folder: string): Iterable<string> {
  let directory: fs.Dir | undefined;
  try {
    directory = fs.opendirSync(folder);
    for (let entry = directory.readSync(); entry; entry = directory.readSync()) {
      yield entry.name;
      if (entry.isDirectory()) yield* namesBelow(path.join(folder, entry.name));
    }
  } catch (_unreadable) {
    return;
  } finally {
    directory?.closeSync();
  }
}

/** A drive may also hold the private folders of other users, such as Docker's. */
function isReadable(folder: string, warn: (text: string) => void): boolean {
  try {
    fs.opendirSync(folder).closeSync();
    return true;
  } catch (error) {
    warn(`${folder} does not become a bucket, because it can't be read (${systemCode(error)})`);
    return false;
  }
}

function isEmpty(folder: string): boolean {
  const directory = fs.opendirSync(folder);
  try {
    return directory.readSync() === null;
  } finally {
    directory.closeSync();
  }
}

/** For an object with the key `cask.json`, MinIO makes a folder. */
function isDataFolder(folder: string): boolean {
  const file = path.join(folder, "cask.json");
  return fs.existsSync(file) && fs.statSync(file).isFile();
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

/** The disk on which the folder is, or will be. */
export function diskOf(folder: string): { readonly sizeBytes: number; readonly freeBytes: number } {
  if (!fs.existsSync(folder)) return diskOf(path.dirname(folder));
  const stats = fs.statfsSync(folder);
  return { sizeBytes: stats.blocks * stats.frsize, freeBytes: stats.bavail * stats.frsize };
}

/** Whether the node of this folder has met others. A damaged file is left to the node, which reports it. */
export function knowsMembers(stateFolder: string): boolean {
  const file = path.join(stateFolder, "members.json");
  return fs.existsSync(file) && /"members":\s*\[\s*\{/.test(fs.readFileSync(file, "utf8"));
}
