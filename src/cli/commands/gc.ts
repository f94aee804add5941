import { createReadStream, fstatSync, statSync } from "node:fs";
import type { BlobEntry, Cask } from "../../client/cask-on-node.ts";
import type { CleanUp, KeptBlob } from "../../client/clean-up.ts";
import { type Clock, SystemClock } from "../../core/async/clock.ts";
import { asCaskError, CaskError, hasCode } from "../../core/errors.ts";
import { formatBytes, formatCount, formatNumber } from "../../core/format.ts";
import { hexOf, type Key } from "../../core/key.ts";
import { MIB } from "../../core/limits.ts";
import { parseDuration } from "../../core/quantities.ts";
import type { KeyTable } from "../../dht/storage/key-table.ts";
import { readHashList } from "./hash-list.ts";
import type { Terminal } from "./terminal.ts";

/** Nodes read what they delete, and must answer each batch within the client's timeout. */
const BATCH_MAX = { count: 1_000, bytes: 1_024 * MIB };

const PROGRESS_EVERY_MS = 5_000;

export interface GcOptions {
  readonly keep: string;
  readonly olderThan: string;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
}

interface Amount {
  count: number;
  bytes: number;
}

/** What one pass over all blobs has found. Only a pass that deletes has `deleted` ones in place of `unused` ones. */
type Tally = Record<"listed" | "unused" | "deleted" | KeptBlob["reason"], Amount>;

/** `cask gc`. It lists the blobs once to count them and again to delete them, so it holds only the list in memory. */
export async function collectGarbage(cask: Cask, terminal: Terminal, options: GcOptions): Promise<void> {
  const clock = new SystemClock();
  const begunMs = clock.nowMs();
  const olderThanMs = parseDuration(options.olderThan);
  if (!(olderThanMs >= 0)) {
    throw new CaskError("BAD_REQUEST", "--older-than: expected a time with its unit, such as 30m, 1h or 2d");
  }
  if (options.keep === "-" && !options.yes && !options.dryRun) {
    throw new CaskError("BAD_REQUEST", "with the list on the standard input, cask can't ask: add --yes or --dry-run");
  }
  const { hashes, writtenMs } = await readList(options.keep);
  if (hashes.count === 0) {
    throw new CaskError("BAD_REQUEST", "nothing was deleted, because the list is empty. Check the query that makes it");
  }
  // A blob that was uploaded shortly before the export, or after it, is not in the list. So the age limit counts back
  // from when the file was written, or from the start of the command, because a query that feeds it may take long.
  const listAgeMs = Math.max(clock.nowMs() - begunMs, clock.wallMs() - (writtenMs ?? Number.POSITIVE_INFINITY));
  const cleanUp = await cask
    .beginCleanUp({ olderThanMs: Math.ceil(olderThanMs + listAgeMs) })
    .catch((error: unknown) => {
      throw hasCode(error, "DONT_KNOW") ? new CaskError(error.code, `${error.message}, with a new list`, error) : error;
    });
  const pass = { cask, terminal, cleanUp, hashes, clock };

  const found = await passOverBlobs(pass, "count");
  const missingCount = hashes.count - found.listed.count;
  if (missingCount > found.listed.count) {
    throw new CaskError(
      "BAD_REQUEST",
      `nothing was deleted, because the cluster has only ${formatNumber(found.listed.count)} of the ` +
        `${formatCount(hashes.count, "blob")} in the list. Check that the list and the address belong together`,
    );
  }
  if (options.dryRun && found.unused.count > 0) await passOverBlobs(pass, "show");
  terminal.note(describe(found, missingCount));
  if (options.dryRun || found.unused.count === 0) {
    if (terminal.isJson) await terminal.result({ ...found, missing: missingCount }, []);
    return;
  }
  if (!(options.yes || (await terminal.confirm(`Delete ${amountOf(found.unused)} from all nodes?`)))) {
    throw new CaskError("BAD_REQUEST", "nothing was deleted");
  }
  const done = await passOverBlobs(pass, "delete");
  const sparedCount = found.unused.count - done.deleted.count;
  if (sparedCount > 0) terminal.note(`kept ${formatCount(sparedCount, "blob")} that came into use meanwhile`);
  await terminal.result({ ...done, missing: missingCount }, `deleted ${amountOf(done.deleted)}`);
}

/** `writtenMs` is undefined for a pipe. */
async function readList(path: string): Promise<{ hashes: KeyTable; writtenMs: number | undefined }> {
  const isInput = path === "-";
  const name = isInput ? "the standard input" : path;
  try {
    const stats = isInput ? fstatSync(process.stdin.fd) : statSync(path);
    const hashes = await readHashList(isInput ? process.stdin : createReadStream(path), name);
    return { hashes, writtenMs: stats.isFile() ? stats.mtimeMs : undefined };
  } catch (error) {
    throw asCaskError(error, "BAD_REQUEST", `can't read ${name}`);
  }
}

interface Pass {
  readonly cask: Cask;
  readonly terminal: Terminal;
  readonly cleanUp: CleanUp;
  readonly hashes: KeyTable;
  readonly clock: Clock;
}

async function passOverBlobs(pass: Pass, action: "count" | "show" | "delete"): Promise<Tally> {
  const { cask, terminal, cleanUp, hashes } = pass;
  const none = () => ({ count: 0, bytes: 0 });
  const tally = { listed: none(), unused: none(), deleted: none(), recent: none(), object: none(), unreadable: none() };
  const reportProgress = progressReporter(pass, action === "delete" ? "deleting" : "counting");
  let batch = new Map<string, number>();
  let batchBytes = 0;

  const sendBatch = async () => {
    const { deleted, kept } = await cleanUp.delete([...batch.keys()], { dryRun: action !== "delete" });
    for (const { key, reason } of kept) add(tally[reason], batch.get(key));
    for (const key of deleted) {
      const size = batch.get(key);
      add(action === "delete" ? tally.deleted : tally.unused, size);
      if (action === "show") await terminal.result({ key, size }, `${key} ${size}`);
    }
    batch = new Map();
    batchBytes = 0;
  };

  try {
    for await (const blob of cask.blobs()) {
      reportProgress(blob);
      if (hashes.has(blob.key as Key)) {
        add(tally.listed, blob.size);
        continue;
      }
      batch.set(blob.key, blob.size);
      batchBytes += blob.size;
      if (batch.size >= BATCH_MAX.count || batchBytes >= BATCH_MAX.bytes) await sendBatch();
    }
    await sendBatch();
  } catch (error) {
    if (action === "delete") terminal.note(`stopped after deleting at least ${amountOf(tally.deleted)}`);
    throw error;
  }
  return tally;
}

/** Hashes are uniformly distributed, and listed in order, so the last one tells how far a pass has got. */
function progressReporter({ terminal, clock }: Pass, activity: string): (last: BlobEntry) => void {
  let reportedMs = clock.nowMs();
  return ({ key }) => {
    if (clock.nowMs() < reportedMs + PROGRESS_EVERY_MS) return;
    reportedMs = clock.nowMs();
    const share = Number.parseInt(hexOf(key as Key).slice(0, 4), 16) / 0x1_0000;
    terminal.note(`${activity}: ${Math.floor(100 * share)} %`);
  };
}

function describe({ listed, recent, unused, unreadable }: Tally, missingCount: number): string[] {
  const lines = [
    `in the list: ${amountOf(listed)}`,
    `not in the list, but too new to delete: ${amountOf(recent)}`,
    `unused: ${amountOf(unused)}`,
  ];
  if (unreadable.count > 0) lines.push(`kept, because a replica can't be read: ${amountOf(unreadable)}`);
  if (missingCount > 0) lines.push(`WARNING: the cluster lacks ${formatCount(missingCount, "blob")} of the list`);
  return lines;
}

function add(amount: Amount, sizeBytes = 0): void {
  amount.count++;
  amount.bytes += sizeBytes;
}

function amountOf({ count, bytes }: Amount): string {
  return `${formatCount(count, "blob")} (${formatBytes(bytes)})`;
}
