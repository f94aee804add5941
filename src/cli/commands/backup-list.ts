/** `cask backup list`, which shows what a backup has without a server, and reads no contents. */

import { CaskError } from "../../core/errors.ts";
import { formatBytes } from "../../core/format.ts";
import { keyOfHex } from "../../core/key.ts";
import { listBlobLists, listsAfter } from "../backup/changes/blob-lists.ts";
import { listAllChanges } from "../backup/changes/change-file.ts";
import { sizeOf } from "../backup/lines.ts";
import { describeState, notInState } from "../backup/restoring/restored-state.ts";
import type { CatalogEntry } from "../backup/snapshots/catalog.ts";
import { changesUntilOf } from "../backup/snapshots/choice.ts";
import { listBackup, listRestorePoints, openState } from "../backup/snapshots/list.ts";
import { openTarget } from "../backup/targets/open-target.ts";
import type { Target } from "../backup/targets/target.ts";
import { optionsOf } from "../backup/timeline/timeline.ts";
import { atMsIn, type RestoreCommandOptions } from "./backup.ts";
import { type Terminal, table } from "./terminal.ts";

/** Long listings are streamed, so their columns have a fixed width. */
const COLUMN_CHARS = 11;

export interface ListCommandOptions extends Omit<RestoreCommandOptions, "rate"> {
  /** BUCKET or BUCKET/PREFIX. */
  readonly place?: string | undefined;
  readonly points?: boolean;
}

export async function runList(terminal: Terminal, from: string, options: ListCommandOptions): Promise<void> {
  const { place = "", points, snapshot, at } = options;
  const choosesState = snapshot !== undefined || at !== undefined;
  if (points && choosesState) {
    throw new CaskError("BAD_REQUEST", "--points lists all restore points: leave out --snapshot and --at");
  }
  const target = openTarget(from, options);
  const prefix = place === "" || place.includes("/") ? place : `${place}/`;
  if (points) return showPoints(terminal, target, prefix);
  if (choosesState || prefix !== "") return showObjects(terminal, target, prefix, options);
  return showSnapshots(terminal, target);
}

async function showPoints(terminal: Terminal, target: Target, prefix: string): Promise<void> {
  const columns = (...cells: (string | number)[]) => cells.map((cell) => String(cell).padStart(COLUMN_CHARS)).join(" ");
  const titles = columns("FILES", "SIZE", "BLOBS", "ADDED", "OVERWRITTEN", "REMOVED");
  let lastCluster: string | undefined;
  for await (const point of listRestorePoints(target, { prefix, onDamaged: problemsTo(terminal) })) {
    const { cluster, files, bytes, blobs, added, overwritten, removed } = point;
    if (cluster !== lastCluster && !terminal.isJson) {
      await terminal.result({}, `${titles}  RESTORE POINT OF CLUSTER ${cluster.slice(0, 8) || "-"}`);
    }
    lastCluster = cluster;
    await terminal.result(
      point,
      `${columns(files, formatBytes(bytes), blobs, added, overwritten, removed)}  ${optionsOf(point)}`,
    );
  }
}

async function showObjects(
  terminal: Terminal,
  target: Target,
  prefix: string,
  options: ListCommandOptions,
): Promise<void> {
  const { snapshot: wanted = "" } = options;
  // A restore asks after a loss, but a listing shows the newest state as it is.
  const atMs = atMsIn(options) ?? (wanted === "" ? Number.POSITIVE_INFINITY : undefined);
  const onNote = (text: string) => terminal.note(text);
  const { name, changesUntil, lines } = await openState(target, {
    wanted,
    atMs,
    onNote,
    onDamaged: problemsTo(terminal),
  });
  const state = { snapshot: name, changes_until: changesUntil };
  terminal.note(`${describeState(state)}:`);
  let count = 0;
  for await (const saved of lines) {
    if (saved.kind === "blob" && prefix === "")
      await terminal.result({ key: keyOfHex(saved.blob) }, keyOfHex(saved.blob));
    if (saved.kind !== "current") continue;
    const { bucket, name, modifiedMs } = saved.file;
    if (!`${bucket}/${name}`.startsWith(prefix)) continue;
    const shown = { bucket, name, size: sizeOf(saved), modified: new Date(modifiedMs).toISOString() };
    await terminal.result(
      shown,
      `${shown.modified} ${formatBytes(shown.size).padStart(COLUMN_CHARS)}  ${bucket}/${name}`,
    );
    count++;
  }
  if (count === 0 && prefix !== "") throw notInState(state, prefix);
}

function problemsTo(terminal: Terminal): (problem: string) => void {
  return (problem) => {
    terminal.note(`PROBLEM: ${problem}`);
    process.exitCode = 1;
  };
}

async function showSnapshots(terminal: Terminal, target: Target): Promise<void> {
  const entries = await listBackup(target, (text) => terminal.note(text));
  if (entries.length === 0) throw new CaskError("NOT_FOUND", `${target.name} has no snapshots`);
  const changesUntil = await timesOfLastChanges(target, entries);
  const shown = entries.map(
    ({
      name,
      cluster,
      files = null,
      bytes = null,
      blobs = null,
      shrunk = false,
      partial,
      previous = null,
      encryptionKeys,
      error,
    }) => ({
      snapshot: name,
      cluster,
      files,
      bytes,
      blobs,
      shrunk,
      partial,
      previous,
      encryption_keys: encryptionKeys,
      changes_until: changesUntil.get(name),
      problem: error?.message ?? null,
    }),
  );
  if (entries.some(({ error }) => error)) process.exitCode = 1;
  if (terminal.isJson) {
    for (const each of shown) await terminal.result(each, "");
    return;
  }
  const rows = shown.map(
    ({
      snapshot,
      cluster,
      files,
      bytes,
      blobs,
      shrunk,
      partial,
      previous,
      problem,
      encryption_keys,
      changes_until,
    }) => [
      snapshot,
      cluster.slice(0, 8) || "-",
      String(files ?? "-"),
      bytes === null ? "-" : formatBytes(bytes),
      String(blobs ?? "-"),
      problem ?? completenessNote({ shrunk, partial, previous }),
      encryption_keys?.length ? `needs the keys ${encryption_keys.join(", ")}` : "",
      changes_until ? `changes until ${changes_until}` : "",
    ],
  );
  await terminal.result({}, table([["SNAPSHOT", "CLUSTER", "FILES", "SIZE", "BLOBS", "", "", ""], ...rows]));
}

/**
 * Returns until when each snapshot has changes, by its name. A blob list counts for the last snapshot that lacks it.
 */
async function timesOfLastChanges(
  target: Target,
  entries: readonly CatalogEntry[],
): Promise<Map<string, string | undefined>> {
  const changes = await listAllChanges(target);
  const uncounted = new Set(await listBlobLists(target));
  const times = new Map<string, string | undefined>();
  for (const entry of entries.toReversed()) {
    const laterLists = listsAfter(entry, [...uncounted]);
    for (const list of laterLists) uncounted.delete(list);
    times.set(entry.name, changesUntilOf({ changes: changes.get(entry.name) ?? [], laterLists }));
  }
  return times;
}

function completenessNote({ shrunk, partial, previous }: Record<"shrunk" | "partial" | "previous", unknown>): string {
  if (shrunk) return `lacks many objects or blobs of ${previous}`;
  return partial ? "partial" : "";
}
