import { CaskError } from "../../../src/core/errors.ts";
import { KIB } from "../../../src/core/limits.ts";
import type { MetadataTable } from "../../../src/model/metadata/store/table.ts";
import type { SimDisk } from "./sim-disk.ts";

const PAGE_BYTES = 4 * KIB;

/** What the log takes for a changed row, and when it starts over. Both are scaled down, as the disks are. */
const LOGGED_ROW_BYTES = 64;
const LOG_LIMIT_BYTES = { normal: 64 * KIB, small: 4 * KIB };

/**
 * Makes a database in memory take space on a simulated disk, as SQLite's files would. A transaction appends its pages to
 * the log, and fails if they don't fit. A checkpoint needs room for the new pages again, before it frees the log.
 */
export function chargeForMetadata(table: MetadataTable, disk: SimDisk): void {
  const space = disk.metadataSpace;
  const numberOf = (sql: string) => Number(table.getColumns(sql)?.[0]);
  const databaseBytes = () => PAGE_BYTES * numberOf("PRAGMA main.page_count");
  const writtenBytes = () => databaseBytes() + LOGGED_ROW_BYTES * numberOf("SELECT total_changes()");
  let limitBytes = LOG_LIMIT_BYTES.normal;
  let loggedBytes = space.logBytes;
  space.fileBytes ||= databaseBytes();

  const checkpoint = (keptBytes: number): boolean => {
    space.fileBytes = Math.min(databaseBytes(), space.fileBytes + disk.freeBytes);
    if (space.fileBytes < databaseBytes()) return false;
    loggedBytes = 0;
    space.logBytes = Math.min(space.logBytes, keptBytes);
    return true;
  };
  const append = (bytes: number): void => {
    const endBytes = loggedBytes + bytes;
    space.logBytes = Math.max(space.logBytes, Math.min(endBytes, space.logBytes + disk.freeBytes));
    if (space.logBytes < endBytes) throw full();
    loggedBytes = endBytes;
  };

  const transaction = table.transaction.bind(table);
  table.transaction = (work) => {
    const beforeBytes = writtenBytes();
    const result = transaction(() => {
      const value = work();
      append(writtenBytes() - beforeBytes);
      return value;
    });
    if (loggedBytes >= limitBytes) checkpoint(2 * limitBytes);
    return result;
  };
  table.truncateLog = () => {
    if (!checkpoint(0)) throw full();
    return true;
  };
  table.limitLog = (size) => {
    limitBytes = LOG_LIMIT_BYTES[size];
  };
  table.diskSpace = () => disk;
  table.fileBytes = () => space.fileBytes;
}

function full(): CaskError {
  return new CaskError("NO_SPACE", "the metadata database: database or disk is full");
}
