import type { ChangesPart } from "../../../src/model/metadata/protocol/replication-protocol.ts";
import type { MetadataTable } from "../../../src/model/metadata/store/table.ts";

/** Stages the parts of an answer, and applies it in steps of `limit` rows if it has an end. */
export function storeAsBacklog(table: MetadataTable, parts: readonly ChangesPart[], limit = 100): void {
  if (!parts[0]?.isResumed) table.beginBacklog("sender", parts[0]?.bookmark);
  for (const { versions } of parts) table.stageBacklog(versions);
  const end = parts.at(-1)?.end;
  if (!end) return;
  table.endBacklog(end, 1);
  while (!table.transaction(() => table.stepBacklog(limit)));
}
