import type { Response } from "express";
import { messageOf } from "../../../core/errors.ts";
import { kindOfSize } from "../../../model/metadata/store/format/codec.ts";
import type { Orphan, ScanOptions, ScanPart } from "../../../model/objects/gc/orphans.ts";
import { holdPass } from "../../http/transfer/request-memory.ts";
import { closeSignal, sendLines } from "../../http/transfer/responses.ts";
import type { OperatorContext } from "../../serving/context.ts";

const PROGRESS_EVERY_MS = 1_000;

/**
 * Sends one line of JSON for each orphaned blob on this node, and the progress every second. The last line has `done`
 * or `error`.
 */
export async function answerOrphans(context: OperatorContext, res: Response, options: ScanOptions): Promise<void> {
  const signal = closeSignal(res);
  await context.orphans.askAll(signal);
  const { buckets, bucketRequests } = context.objects;
  // Nodes that joined after a takeover know of it only from the metadata.
  if (options.restore && buckets.minioOrigin.isOnDrive) await bucketRequests.setMinioOrigin();
  await holdPass(res.req);
  await sendLines(res, linesOf(context, options, signal));
}

async function* linesOf({ orphans, clock, log }: OperatorContext, options: ScanOptions, signal: AbortSignal) {
  let found = 0;
  let restored = 0;
  let shownMs = clock.nowMs();
  let last: ScanPart = { found: [], checked: 0, of: 0, unreadable: 0, uploadParts: 0 };
  const progress = () => {
    const { checked, of, unreadable, uploadParts: upload_parts } = last;
    return { checked, of, found, ...(options.restore ? { restored } : {}), unreadable, upload_parts };
  };
  try {
    for await (last of orphans.scan(options, signal)) {
      yield* last.found.map(orphanJson);
      found += last.found.length;
      restored += last.found.filter((object) => object.restored).length;
      if (clock.nowMs() - shownMs < PROGRESS_EVERY_MS) continue;
      yield progress();
      shownMs = clock.nowMs();
    }
    yield { ...progress(), done: true };
  } catch (error) {
    log.warn({ err: error }, `the search for orphaned blobs ended early: ${messageOf(error)}`);
    yield { ...progress(), error: messageOf(error) };
  }
}

function orphanJson({ bucket, name, sizeBytes, modifiedMs, id, ...outcome }: Orphan) {
  const content = kindOfSize(sizeBytes) === "deleteMarker" ? { delete_marker: true } : { size: sizeBytes };
  return { bucket, name, ...content, modified: new Date(modifiedMs).toISOString(), id, ...outcome };
}
