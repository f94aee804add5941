/** Change files, which add to a snapshot what has happened since. docs/internals/formats.md describes them. */

import type { Vector } from "../../../model/metadata/protocol/replication-protocol.ts";
import { DamagedFile, EXTENSION, readLines, writeLines } from "../line-file.ts";
import type { Line, SavedBlob } from "../lines.ts";
import { FORMAT, FORMAT_MARKER, snapshotMs, snapshotName } from "../snapshot.ts";
import type { Target } from "../targets/target.ts";

export const CHANGES = "changes/";

/** The first format that had change files. */
const MARKER_FORMAT = 5;
const PARTIAL = ".partial";
const PATH = /^changes\/([^/]+)\/([^/]+-[0-9a-f]+(?:\.partial)?)\.jsonl\.gz$/;

export interface ChangeFile {
  readonly snapshot: string;
  /** A time and a random suffix. Later states of a snapshot have greater names. */
  readonly name: string;
}

export interface ChangeHeader {
  /** The name of the change file that this one builds on, or null if it builds on the snapshot. */
  readonly parent: string | null;
  /** The version vector of the listing. A cluster that lacks part of it has been rolled back. */
  readonly position?: Vector | undefined;
}

/**
 * A file has all policies, access keys and bucket settings, then each changed `key` followed by all its versions, then
 * the bans that were added or lifted.
 */
export type ChangeLine = Exclude<Line, SavedBlob>;

export function changeName(timeMs: number, suffix: string): string {
  return `${snapshotName(timeMs)}-${suffix}`;
}

/** Marks a file that leaves out changed objects because they could not be read. Such a file is never a parent. */
export function asPartial({ snapshot, name }: ChangeFile): ChangeFile {
  return { snapshot, name: name + PARTIAL };
}

export function isComplete({ name }: ChangeFile): boolean {
  return !name.endsWith(PARTIAL);
}

/** Returns the time as of which a change file has the objects. */
export function changeMs({ name }: Pick<ChangeFile, "name">): number {
  return snapshotMs(name.slice(0, name.lastIndexOf("-")));
}

export function changePath({ snapshot, name }: ChangeFile): string {
  return `${CHANGES}${snapshot}/${name}${EXTENSION}`;
}

/** Returns the change files of each snapshot that has any, the oldest first. */
export async function listAllChanges(target: Target): Promise<Map<string, ChangeFile[]>> {
  return Map.groupBy(await changeFilesIn(target.list(CHANGES)), ({ snapshot }) => snapshot);
}

/** Returns a snapshot's change files, the oldest first, beginning with the name `from`. */
export async function listChanges(target: Target, snapshot: string, from = ""): Promise<ChangeFile[]> {
  const folder = `${CHANGES}${snapshot}/`;
  const files = await changeFilesIn(target.list(folder, from === "" ? undefined : folder + from));
  return files.filter(({ name }) => name >= from);
}

/** Leaves out the files of other programs. */
async function changeFilesIn(paths: AsyncIterable<string>): Promise<ChangeFile[]> {
  const files: ChangeFile[] = [];
  for await (const path of paths) {
    const [, snapshot, name] = PATH.exec(path.replaceAll("\\", "/")) ?? [];
    if (snapshot && name && Number.isFinite(changeMs({ name }))) files.push({ snapshot, name });
  }
  return files.sort((a, b) => (a.name < b.name ? -1 : 1));
}

export function writeFormatMarker(target: Target): Promise<void> {
  return writeLines(target, FORMAT_MARKER, { format: MARKER_FORMAT }, []);
}

export function writeChanges(
  target: Target,
  file: ChangeFile,
  header: ChangeHeader,
  lines: AsyncIterable<ChangeLine>,
): Promise<void> {
  return writeLines(target, changePath(file), { format: FORMAT, ...header }, lines);
}

/** Rejects as `readLines` does. */
export function readChanges(
  target: Target,
  file: ChangeFile,
  onHeader?: (header: ChangeHeader) => void,
): AsyncGenerator<ChangeLine> {
  return readLines(target, changePath(file), FORMAT, onHeader);
}

/** Reads a change file up to its checksum, and returns its header. Rejects as `readLines` does. */
export async function verifyChanges(target: Target, file: ChangeFile): Promise<ChangeHeader> {
  let header: Partial<ChangeHeader> = {};
  const onHeader = (first: ChangeHeader) => {
    header = first;
  };
  for await (const _line of readChanges(target, file, onHeader));
  const { parent, position } = header;
  // A parent is older than its child, so no chain is circular.
  if (parent === null || (typeof parent === "string" && parent < file.name)) return { parent, position };
  throw new DamagedFile(changePath(file), "it has no valid parent");
}
