/** The lines of a node's metadata listing. They arrive without a tag, and get their `kind` here. */

import type { BackupLine, ListingPosition } from "../../api/schemas/backup.ts";
import { hexOf } from "../../core/key.ts";
import type { ParsedRow } from "../../model/metadata/store/format/stored-row.ts";
import type { ChangedKey, SavedBan, SavedBucket, SavedKey, SavedPolicy } from "./lines.ts";

export type ListedObject = ParsedRow;

interface ListedBucket extends SavedBucket {
  readonly hasSettings: boolean;
}

interface ListedVersion {
  /** Delete markers count as noncurrent here. */
  readonly kind: "current" | "noncurrent";
  readonly file: ListedObject;
}

export type Listed =
  | ({ readonly kind: "position" } & ListingPosition)
  | ChangedKey
  | SavedPolicy
  | SavedKey
  | ListedBucket
  | ListedVersion
  | SavedBan;

/** Returns null for a line that says nothing about the metadata. */
export function decodeListed(line: BackupLine): Listed | null {
  if ("file" in line) return { kind: "current", file: line.file };
  if ("old" in line) return { kind: "noncurrent", file: line.old };
  if ("key" in line) return { kind: "changedKey", key: line.key };
  if ("ban" in line) return { kind: "ban", ban: hexOf(line.ban), isLifted: line.isLifted };
  if ("settings" in line) return { kind: "bucket", ...line };
  if ("accessKey" in line) return { kind: "accessKey", accessKey: line.accessKey };
  if ("accessPolicy" in line) return { kind: "policy", accessPolicy: line.accessPolicy };
  if ("position" in line) return { kind: "position", position: line.position, digest: line.digest };
  return null;
}

export function isListedVersion(line: Listed): line is ListedVersion {
  return line.kind === "current" || line.kind === "noncurrent";
}

export async function* currentObjectsIn(lines: AsyncIterable<Listed>): AsyncGenerator<ListedObject> {
  for await (const line of lines) if (line.kind === "current") yield line.file;
}
