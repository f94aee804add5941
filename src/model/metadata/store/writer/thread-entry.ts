/** The entry point of `WriterThread`. */

import { workerData } from "node:worker_threads";
import { hasCode, messageOf } from "../../../../core/errors.ts";
import { MIB } from "../../../../core/limits.ts";
import { setBudget } from "../../../../core/memory/budget.ts";
import { answerEach } from "../../../../core/threads/thread.ts";
import { lacksRoomBeside } from "../../../../dht/storage/fs/test-write.ts";
import { type MetadataTable, openTable } from "../table.ts";
import { isMaintenance } from "../writes.ts";
import {
  callAlone,
  callTable,
  type RoomQuestion,
  type TableCall,
  type TableCalls,
  type TableQuestion,
  type TableResult,
} from "./thread.ts";

const SQLITE_FULL = 13;

/** The index of the write-ahead log could not grow. */
const SQLITE_IOERR_SHMSIZE = 4_874;

/**
 * SQLite recognizes only ENOSPC, and only in a write. At a quota it reports these codes, as it does for a failing disk.
 */
const SQLITE_CANTOPEN = 14;
const SQLITE_IOERR_WRITE = 778;
const SQLITE_IOERR_TRUNCATE = 1_546;
const SQLITE_IOERR_SHMOPEN = 4_618;
const AMBIGUOUS_CODES = [SQLITE_CANTOPEN, SQLITE_IOERR_WRITE, SQLITE_IOERR_TRUNCATE, SQLITE_IOERR_SHMOPEN];

/**
 * The test write that tells the two apart is this large, because uploads that failed at the same time free their space.
 */
const TEST_BYTES = 16 * MIB;

/** Statement journals on disk would double the time of a large transaction. */
const UNDO_IN_MEMORY = "PRAGMA temp_store = MEMORY";

let opened: MetadataTable | undefined;

setBudget(workerData.budgetBytes);

answerEach((question: TableQuestion): TableResult[] => {
  if (question === "open") return [open(workerData)];
  if (question === "close") {
    opened?.close();
    return [];
  }
  const table = opened as MetadataTable;
  if (question === "disconnect") return [attempt(() => table.disconnect())];
  if ("testedBytes" in question) return [attempt(() => hasRoom(table, question))];
  const connected = attempt(() => table.reconnect());
  return "error" in connected ? question.calls.map(() => connected) : runInPlace(table, question);
});

function attempt(work: () => unknown): TableResult {
  try {
    return { value: work() };
  } catch (error) {
    return failure(error);
  }
}

function hasRoom(table: MetadataTable, { reportedBytes, testedBytes }: RoomQuestion): boolean {
  return table.diskSpace().freeBytes >= reportedBytes && !lacksRoomBeside(workerData.path, testedBytes);
}

function open({ path, series }: { readonly path: string; readonly series: string }): TableResult {
  return attempt(() => {
    opened = openTable(path, series);
    opened.exec(UNDO_IN_MEMORY);
  });
}

function runInPlace(table: MetadataTable, { calls, isSynced }: TableCalls): TableResult[] {
  // A new index may not fit into the memory.
  const needsFiles = calls.some(({ name }) => name === "restoreDamaged");
  if (needsFiles) table.exec("PRAGMA temp_store = DEFAULT");
  const results = isSynced ? runAll(table, calls) : table.withoutSync(() => runAll(table, calls));
  if (needsFiles) table.exec(UNDO_IN_MEMORY);
  if (table.isInPlace()) return results;
  return results.fill(
    failure(
      new Error(
        "its file was deleted or replaced while the node was running: restart the node, or mount its drive if that is detached",
      ),
    ),
  );
}

/** If one call fails, the others must not fail with it. */
function runAll(table: MetadataTable, calls: readonly TableCall[]): TableResult[] {
  const oneByOne = () => calls.flatMap((call) => runAll(table, [call]));
  try {
    if (calls.length === 1) return calls.map((call) => ({ value: callAlone(table, call) }));
    if (calls.some(({ name }) => isMaintenance(name))) return oneByOne();
    return table.transaction(() => calls.map((call) => ({ value: callTable(table, call) })));
  } catch (error) {
    return calls.length === 1 ? [failure(error)] : oneByOne();
  }
}

function failure(error: unknown): TableResult {
  const { errcode } = error as { errcode?: number };
  const own = (["CORRUPT", "OVERLOADED", "NO_SPACE"] as const).find((each) => hasCode(error, each));
  const code = own ?? (isDiskFull(errcode) ? "NO_SPACE" : "STORAGE_FAILED");
  return { error: { message: messageOf(error), code, errcode } };
}

function isDiskFull(errcode = 0): boolean {
  if (errcode === SQLITE_FULL || errcode === SQLITE_IOERR_SHMSIZE) return true;
  return AMBIGUOUS_CODES.includes(errcode) && lacksRoomBeside(workerData.path, TEST_BYTES);
}
