import { dirname, join, sep } from "node:path";
import { systemCode } from "../../../core/errors.ts";
import { hexOf, isKey, type Key } from "../../../core/key.ts";
import { type FileSystem, syncFolder } from "./file-system.ts";

/** Format version of a data folder, without and with segments. Higher ones are rejected. */
export const FORMAT = 1;
export const SEGMENTS_FORMAT = 2;

const FOLDER_COUNT = 256;
const REST_PATTERN = /^[0-9a-f]{38}$/;
const STAGED_PATTERN = /^[0-9a-f]+$/;
const PAIR_PATTERN = /^[0-9a-f]{2}$/;
const QUARANTINED_PATTERN = /^([0-9a-f]{40})\.[0-9a-f]+$/;
/** Go Cask stores a blob 20 folders deep, with two digits each. */
export const LEGACY_DEPTH = 20;
/** In the last folder the blob has this name. */
const LEGACY_NAME = "data";

/** The paths below a data folder. Those of blobs are concatenated, because `join` is slow. */
export class Layout {
  readonly root: string;
  readonly settings: string;
  readonly lock: string;
  readonly ballast: string;
  readonly stage: string;
  readonly quarantine: string;
  readonly blobs: string;
  readonly fingerprints: string;

  constructor(root: string) {
    this.root = root;
    this.settings = join(root, "cask.json");
    this.lock = join(root, "lock");
    this.ballast = join(root, "ballast");
    this.stage = join(root, "stage");
    this.quarantine = join(root, "quarantine");
    this.blobs = join(root, "sha1");
    this.fingerprints = join(root, "fingerprints");
  }

  staged(name: string): string {
    return join(this.stage, name);
  }

  quarantined(key: Key, suffix: string): string {
    return join(this.quarantine, `${hexOf(key)}.${suffix}`);
  }

  /** Returns which of the 256 folders holds the key, in either layout. */
  folder(key: Key): string {
    return `${this.blobs}${sep}${hexOf(key).slice(0, 2)}`;
  }

  /** Path of a new blob: `sha1/ab/<38 digits>`. */
  blob(key: Key): string {
    return `${this.folder(key)}${sep}${hexOf(key).slice(2)}`;
  }

  fingerprintsOf(key: Key): string {
    return `${this.fingerprints}${sep}${hexOf(key).slice(0, 2)}${sep}${hexOf(key).slice(2)}`;
  }

  /** Path of a blob that Go Cask stored: `sha1/ab/cd/…/data`. */
  legacyBlob(key: Key): string {
    return `${this.blobs}${sep}${hexOf(key).replace(/../g, `$&${sep}`)}${LEGACY_NAME}`;
  }
}

export function folderNames(): string[] {
  return Array.from({ length: FOLDER_COUNT }, (_, i) => i.toString(16).padStart(2, "0"));
}

export function keyOfFile(folderName: string, fileName: string): Key | null {
  return REST_PATTERN.test(fileName) ? (`sha1:${folderName}${fileName}` as Key) : null;
}

/** Returns the key of a `data` file below these folders, or null if the depth is wrong. */
export function keyOfLegacyFile(pairs: readonly string[], fileName: string): Key | null {
  const key = `sha1:${pairs.join("")}`;
  return fileName === LEGACY_NAME && isKey(key) ? key : null;
}

export function isStagedName(name: string): boolean {
  return STAGED_PATTERN.test(name);
}

export function isPair(name: string): boolean {
  return PAIR_PATTERN.test(name);
}

/** Returns the key of a file in `quarantine/`, or null for an unrecognised name. */
export function keyOfQuarantined(name: string): Key | null {
  const match = QUARANTINED_PATTERN.exec(name);
  return match ? (`sha1:${match[1]}` as Key) : null;
}

const NOT_EMPTY_CODES = new Set(["ENOTEMPTY", "EEXIST"]);

/** Removes the empty folders that a blob of the old layout leaves, but never `top`. */
export async function removeEmptyParents(files: FileSystem, path: string, top: string): Promise<void> {
  let folder = dirname(path);
  while (folder !== top && (await removeIfEmpty(files, folder))) folder = dirname(folder);
  // Another deletion below the same folders may remove them at the same time.
  while (!(await syncIfThere(files, folder)) && folder !== top) folder = dirname(folder);
}

async function removeIfEmpty(files: FileSystem, folder: string): Promise<boolean> {
  try {
    await files.rmdir(folder);
    return true;
  } catch (error) {
    if (NOT_EMPTY_CODES.has(systemCode(error) ?? "")) return false;
    if (systemCode(error) === "ENOENT") return true;
    throw error;
  }
}

async function syncIfThere(files: FileSystem, folder: string): Promise<boolean> {
  try {
    await syncFolder(files, folder);
    return true;
  } catch (error) {
    if (systemCode(error) === "ENOENT") return false;
    throw error;
  }
}
