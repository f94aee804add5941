/**
 * Finds the rows that refer to blobs. No index has their hashes, so this is only for blobs whose footer can't be read.
 */

import type { Key } from "../../../core/key.ts";
import type { ObjectLocation } from "../protocol/metadata-protocol.ts";
import { decodeDetails } from "./format/codec.ts";
import type { VersionRow } from "./format/stored-row.ts";
import type { MetadataStore } from "./metadata-store.ts";

const ROWS_AFTER = "SELECT id, bucket, name, details FROM versions WHERE id > ? ORDER BY id";
const ANY_HASH = /sha1:[0-9a-f]{40}/g;

type ScannedRow = Pick<VersionRow, "id" | "bucket" | "name" | "details">;

/** Scans the rows of all kinds and states, in steps. Returns the object for each of the hashes that has one. */
export async function findReferences(
  metastore: Pick<MetadataStore, "table" | "pacer">,
  hashes: readonly Key[],
  signal?: AbortSignal,
): Promise<Map<Key, ObjectLocation>> {
  const pacer = metastore.pacer(signal);
  const wanted = new Set<string>(hashes);
  const found = new Map<Key, ObjectLocation>();

  /** Returns the id of the last row that it has read, or null at the end of the table. */
  const scanAfter = (afterId: string): string | null => {
    for (const { id, bucket, name, details } of metastore.table.iterate<ScannedRow>(ROWS_AFTER, afterId)) {
      // A match in the text is no proof, because user metadata may hold a hash too.
      if (details.match(ANY_HASH)?.some((hash) => wanted.has(hash))) {
        for (const { key } of decodeDetails(details).parts) if (wanted.delete(key)) found.set(key, { bucket, name });
      }
      if (pacer.mustPause()) return id;
    }
    return null;
  };

  let lastId: string | null = "";
  while (wanted.size > 0) {
    signal?.throwIfAborted();
    lastId = scanAfter(lastId);
    if (lastId === null) break;
    await pacer.pause();
  }
  return found;
}
