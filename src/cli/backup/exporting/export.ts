import { SystemClock } from "../../../core/async/clock.ts";
import { inOrder } from "../../../core/async/concurrently.ts";
import { RateLimit } from "../../../core/async/rate-limit.ts";
import { hasCode, messageOf } from "../../../core/errors.ts";
import { hexOf } from "../../../core/key.ts";
import { encryptedSize } from "../../../model/encryption/cipher.ts";
import type { Keyring } from "../../../model/encryption/keyring.ts";
import { type Saved, type SavedBlob, type SavedBucket, type SavedObject, sizeOf } from "../lines.ts";
import { blobNamedBy, type RestoreOptions } from "../restore.ts";
import { notInState, type RestoredState } from "../restoring/restored-state.ts";
import { findSnapshotWithBlob } from "../snapshots/find-blob.ts";
import { findSnapshot } from "../snapshots/find-snapshot.ts";
import { weightOfSize } from "../transfer-weight.ts";
import { ExportDatabase } from "./export-database.ts";
import { inTheWay, OutputFolder } from "./output-folder.ts";
import { ExportPaths } from "./paths.ts";
import { type ContentSource, SavedContent } from "./saved-content.ts";

const CONCURRENCY = 32;
const BLOBS_FOLDER = "_blobs";

export interface ExportOptions extends Omit<RestoreOptions, "cask" | "replace" | "expired" | "keys" | "clock"> {
  readonly to: string;
  readonly keyring: Keyring;
  /** Called for each object whose path below the folder is not `bucket/key`. */
  readonly onEscaped: (object: string, path: string) => Promise<void>;
}

export type ExportResult = RestoredState & Record<Outcome | "escaped", number>;

type Outcome = "restored" | "unchanged" | "problems";

interface ExportItem {
  readonly saved: SavedBucket | SavedObject | SavedBlob;
  /** The name to report and to select by, which is `bucket/key` for an object. */
  readonly name: string;
  readonly path: readonly string[];
  readonly isFolder: boolean;
}

/** Writes the current objects of a snapshot as ordinary files. Needs no node, and may be killed and repeated. */
export async function exportSnapshot(options: ExportOptions): Promise<ExportResult> {
  const blob = blobNamedBy(options);
  if (!blob) return exportChosen(options);
  const { target, snapshot: wanted = "", atMs, onNote = () => undefined } = options;
  const state = await findSnapshotWithBlob(target, blob, { wanted, atMs, onNote });
  return exportChosen({ ...options, ...state, place: nameOf({ kind: "blob", blob: hexOf(blob) }), exact: true });
}

async function exportChosen(options: ExportOptions): Promise<ExportResult> {
  const { target, keyring, snapshot: wanted = "", atMs, place, onNote = () => undefined } = options;
  const scratch = new ExportDatabase();
  const folder = new OutputFolder(options.to);
  const counts = { restored: 0, unchanged: 0, escaped: 0, problems: 0 };
  const onDamaged = (problem: string) => {
    counts.problems++;
    options.onProblem(`${problem}; the one before it is used`);
  };
  const limit = new RateLimit(options.bytesPerSecond, new SystemClock());
  let bytes = 0;
  const take = (count: number) => {
    bytes += count;
    return limit.take(count);
  };
  const source = { target, keyring, rate: { take, bytesPerSecond: limit.bytesPerSecond } };
  try {
    const read = (saved: AsyncIterable<Saved>) => scratch.load(saved);
    const { name: snapshot, changesUntil } = await findSnapshot(target, {
      wanted,
      atMs,
      read,
      onDamaged,
      onNote,
    });
    if (place !== undefined && !hasChosen(scratch.lines(), options))
      throw notInState({ snapshot, changes_until: changesUntil }, place, options.exact);
    if (!options.onPlanned) await folder.prepare();
    const items = itemsIn(scratch, new ExportPaths(scratch.claim, folder.limits), options);
    const work = async (item: ExportItem) => ({ ...item, outcome: await exportItem(item, folder, source, options) });
    const weightOf = ({ saved }: ExportItem) =>
      weightOfSize(saved.kind === "current" ? sizeOf(saved) : Number.POSITIVE_INFINITY);
    for await (const { saved, name, path, isFolder, outcome } of inOrder(items, CONCURRENCY, work, weightOf)) {
      if (outcome === "problems" || saved.kind !== "bucket") counts[outcome]++;
      options.onProgress?.(bytes);
      const written = path.join("/") + (isFolder ? "/" : "");
      if (outcome === "problems" || written === name) continue;
      counts.escaped++;
      await options.onEscaped(name, written);
    }
    return { snapshot, changes_until: changesUntil, ...counts };
  } finally {
    scratch.close();
    await folder.close();
  }
}

function nameOf(saved: Saved): string {
  if (saved.kind === "blob") return `${BLOBS_FOLDER}/${saved.blob}`;
  if (saved.kind === "bucket") return `${saved.bucket}/`;
  return saved.kind === "current" ? `${saved.file.bucket}/${saved.file.name}` : "";
}

function isChosen(name: string, { place = "", exact }: ExportOptions): boolean {
  return exact ? name === place : name.startsWith(place === "" || place.includes("/") ? place : `${place}/`);
}

function hasChosen(lines: Iterable<Saved>, options: ExportOptions): boolean {
  for (const saved of lines) if (isChosen(nameOf(saved), options)) return true;
  return false;
}

/** Objects that are not chosen claim their paths too, so that exports of several prefixes fit into one folder. */
function* itemsIn(scratch: ExportDatabase, paths: ExportPaths, options: ExportOptions): Generator<ExportItem> {
  for (const saved of scratch.lines())
    if (saved.kind === "current") paths.foldersOf(saved.file.bucket, saved.file.name);
  for (const saved of scratch.lines()) {
    const item = itemOf(saved, paths);
    if (item && isChosen(item.name, options)) yield item;
  }
}

function itemOf(saved: Saved, paths: ExportPaths): ExportItem | null {
  const name = nameOf(saved);
  if (saved.kind === "blob") return { saved, name, path: [BLOBS_FOLDER, saved.blob], isFolder: false };
  if (saved.kind === "bucket") return { saved, name, path: paths.foldersOf(saved.bucket, ""), isFolder: true };
  if (saved.kind !== "current") return null;
  const isFolder = name.endsWith("/") && sizeOf(saved) === (saved.file.encryption ? encryptedSize(0) : 0);
  return { saved, name, path: paths.of(saved.file.bucket, saved.file.name, isFolder), isFolder };
}

/** Writes one item, or reports why it can't. Rejects only if the whole target fails. */
async function exportItem(
  { saved, name, path, isFolder }: ExportItem,
  folder: OutputFolder,
  source: ContentSource,
  { onPlanned, onProblem }: ExportOptions,
): Promise<Outcome> {
  try {
    const content = isFolder || saved.kind === "bucket" ? null : new SavedContent(source, saved);
    const found = folder.find(path, isFolder);
    if (found && content && !(await content.isIn(found.file, found.sizeBytes)))
      throw inTheWay(found.file, "has different content");
    if (found) return "unchanged";
    if (onPlanned) await onPlanned(name);
    else if (content)
      await folder.write(path, content.read(), saved.kind === "current" ? saved.file.modifiedMs : undefined);
    else folder.makeFolder(path);
    return "restored";
  } catch (error) {
    if (hasCode(error, "STORAGE_FAILED") && error.retry) throw error;
    onProblem(`${name}: ${messageOf(error)}`);
    return "problems";
  }
}
