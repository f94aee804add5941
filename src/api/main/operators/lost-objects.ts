import type { Request, Response } from "express";
import { messageOf } from "../../../core/errors.ts";
import { holdPass } from "../../http/transfer/request-memory.ts";
import { closeSignal, sendLines } from "../../http/transfer/responses.ts";
import type { LostLine } from "../../schemas/backup.ts";
import { authorize } from "../../serving/authorize.ts";
import type { OperatorContext } from "../../serving/context.ts";

/** Searches now, and sends the objects and standalone blobs whose bytes no node has. */
export async function answerLost(context: OperatorContext, req: Request, res: Response): Promise<void> {
  authorize(context, req, {});
  await holdPass(res.req);
  await sendLines(res, lostLines(context, closeSignal(res)));
}

export async function* lostLines(
  { lostFiles, lostBlobs }: OperatorContext,
  signal: AbortSignal,
): AsyncGenerator<LostLine> {
  let checked = 0;
  try {
    for await (const page of lostFiles.search(signal)) {
      for (const { file, lack } of page.found) {
        yield { bucket: file.bucket, name: file.name, size: file.sizeBytes, id: file.id, state: lack };
      }
      checked += page.checked;
      yield { checked };
    }
    for (const blob of await lostBlobs.search(signal)) yield { blob };
    yield { done: true };
  } catch (error) {
    yield { error: messageOf(error) };
  }
}
