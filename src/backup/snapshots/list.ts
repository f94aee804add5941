import { CaskError } from "../../core/errors.ts";
import { readSnapshot } from "../snapshot.ts";
import type { Target } from "../target.ts";
import { type CatalogEntry, readCatalog } from "./catalog.ts";
import { Totals } from "./comparison.ts";

/** Returns all snapshots with their totals, the oldest first. Reads no contents. */
export async function listBackup(target: Target, onNote?: (text: string) => void): Promise<CatalogEntry[]> {
  const entries: CatalogEntry[] = [];
  for (const entry of await readCatalog(target, onNote)) {
    entries.push(entry.error || entry.files !== undefined ? entry : await counted(target, entry));
  }
  return entries;
}

/** Counts the lines of a snapshot of version 0.2, whose header has no totals. */
async function counted(target: Target, entry: CatalogEntry): Promise<CatalogEntry> {
  const totals = new Totals();
  try {
    for await (const saved of readSnapshot(target, entry.name)) totals.add(saved);
    return { ...entry, files: totals.files, bytes: totals.bytes, blobs: totals.blobs.count };
  } catch (error) {
    const known = error instanceof CaskError ? error : new CaskError("CORRUPT", `${entry.name} is damaged`, error);
    return { ...entry, error: known };
  }
}
