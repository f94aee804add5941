/**
 * Keeps the parts of a long answer until all have arrived. They are compressed, because one transaction reads them
 * all, and SQLite searches its growing log before each page that it reads.
 */
import { constants, deflateSync, inflateSync } from "node:zlib";
import type { VersionRecord } from "../../peer/replication-protocol.ts";
import type { SqliteFile } from "./sqlite-file.ts";

interface StagedPart {
  readonly id: string;
  readonly versions: Uint8Array;
}

export function stage(db: SqliteFile, answer: number, versions: readonly VersionRecord[]): void {
  const [first] = versions;
  if (!first) return;
  const packed = deflateSync(JSON.stringify(versions), { level: constants.Z_BEST_SPEED });
  db.run("INSERT OR REPLACE INTO staged VALUES (?, ?, ?)", answer, first.id, packed);
}

export function discard(db: SqliteFile, answer: number): void {
  db.run("DELETE FROM staged WHERE answer = ?", answer);
}

/** With "take", each part is deleted before its versions are returned, so that their rows can use its space. */
export function* stagedVersions(db: SqliteFile, answer: number, mode: "keep" | "take"): Generator<VersionRecord> {
  const next = "SELECT id, versions FROM staged WHERE answer = ? AND id > ? ORDER BY id LIMIT 1";
  for (let part = db.get<StagedPart>(next, answer, ""); part; part = db.get<StagedPart>(next, answer, part.id)) {
    if (mode === "take") db.run("DELETE FROM staged WHERE answer = ? AND id = ?", answer, part.id);
    yield* JSON.parse(inflateSync(part.versions).toString());
  }
}
