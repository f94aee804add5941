/** Replicated max-registers: of concurrent values, the greatest wins. Each is one row of the system bucket. */

import { hash } from "node:crypto";
import { crc32 } from "node:zlib";
import { SYSTEM_BUCKET } from "../object-version.ts";
import { isIntact } from "./format/checksum.ts";
import { decodeDetails, decodeHistory, encodeRegister } from "./format/codec.ts";
import { publishedDetails } from "./format/details-updates.ts";
import { LIVE } from "./format/stored-row.ts";
import { mergedTimeOf } from "./merge-rule.ts";
import { idAt } from "./order.ts";
import { put, rowOf, update } from "./rows.ts";
import type { SqliteFile } from "./sqlite-file.ts";

export const REGISTERS = "registers/";

/** All nodes derive the same id, so they update one row. Its time is 0, so `greatestId` does not take it for data. */
function idOf(name: string): string {
  return (idAt(0) + hash("sha1", REGISTERS + name)).slice(0, 32);
}

/** Returns 0 if nobody has set it, and null if its row is damaged. */
export function valueIn(db: SqliteFile, name: string): number | null {
  const row = rowOf(db, idOf(name));
  if (!row) return 0;
  return isIntact(row) ? (decodeHistory(row).downloadedMs ?? 0) : null;
}

export function raise(db: SqliteFile, name: string, value: number): void {
  if (value > (valueIn(db, name) ?? Number.POSITIVE_INFINITY)) store(db, name, value, 0);
}

/** Sets a value that wins against all that this node knows, also against greater ones. */
export function reset(db: SqliteFile, name: string, value: number): void {
  store(db, name, value, 1);
}

/**
 * Stores any JSON value in a register. Unlike `putRecord`, it updates one row in place, so it suits frequent changes.
 */
export function setNote(db: SqliteFile, name: string, note: unknown): void {
  const text = JSON.stringify(note);
  store(db, name, crc32(text), 1, { note: text });
}

/** Returns undefined if nobody has set it, and null if its row is damaged. */
export function noteIn<Note>(db: SqliteFile, name: string): Note | null | undefined {
  const row = rowOf(db, idOf(name));
  if (!row) return undefined;
  return isIntact(row) ? JSON.parse(decodeDetails(row.details).metadata?.["note"] ?? "null") : null;
}

/**
 * A register needs no merge rule of its own. `supersedes` compares the
 * publication time, which here counts the resets, and then the download time, which here is the value.
 */
function store(db: SqliteFile, name: string, value: number, resets: number, metadata = {}): void {
  const id = idOf(name);
  const former = rowOf(db, id);
  const text = encodeRegister(value, metadata);
  const row = { id, bucket: SYSTEM_BUCKET, name: REGISTERS + name, expiresMs: null, sizeBytes: 0, details: text };
  const generation = former ? mergedTimeOf(decodeHistory(former).publication) : 1;
  const details = publishedDetails(row, { atMs: generation + resets });
  if (former) update(db, id, { details });
  else put(db, { ...row, details }, LIVE);
}
