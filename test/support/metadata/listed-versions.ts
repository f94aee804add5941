import type { BackupItem } from "../../../src/model/metadata/store/backup-listing.ts";
import type { SavedVersion } from "../../../src/model/metadata/store/lists.ts";

/** Returns the versions in the result of `listForBackup`. */
export function versionsIn(items: Iterable<BackupItem>): SavedVersion[] {
  return [...items].flatMap((item) => (item && "version" in item ? item.version : []));
}
