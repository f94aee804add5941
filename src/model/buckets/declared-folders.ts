import * as v from "valibot";
import type { PublicFolder } from "../../core/public-folders.ts";
import { collection, json } from "../metadata/collection.ts";
import type { Records } from "../metadata/store/records.ts";

/** An entry that a start has closed, because its CASK_PUBLIC_FOLDERS lacked it. */
export interface ClosedFolder {
  readonly folder: PublicFolder;
  /** The nodes that have started without it since. Only in their settings is it new, and not just left over. */
  readonly nodes: readonly string[];
}

export interface DeclaredFolders {
  /** CASK_PUBLIC_FOLDERS at the last start, even its closed entries. A policy does not tell who has set a grant. */
  readonly folders: readonly PublicFolder[];
  readonly closed: readonly ClosedFolder[];
}

const FOLDER = v.object({ bucket: v.string(), prefix: v.string(), mode: v.string() });

/** There is one record for each bucket. */
export const DECLARED_FOLDERS = collection("declared-folders/", {
  folders: json<readonly PublicFolder[]>(v.array(FOLDER)),
  closed: v.optional(json<readonly ClosedFolder[]>(v.array(v.object({ folder: FOLDER, nodes: v.array(v.string()) })))),
});

/** A corrupt record counts as none, and the next start writes it again. */
export function declaredFoldersOf(records: Pick<Records, "get">, bucket: string): DeclaredFolders {
  const record = records.get(DECLARED_FOLDERS, bucket);
  if (record.state !== "present") return { folders: [], closed: [] };
  return { folders: record.value.folders, closed: record.value.closed ?? [] };
}
