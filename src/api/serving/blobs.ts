import type { IncomingMessage, ServerResponse } from "node:http";
import type { Key } from "../../core/key.ts";
import { askEverybody } from "../../dht/blobs/lookup.ts";
import { type PutResult, tooFewReplicas } from "../../dht/blobs/put.ts";
import { closeSignal, logUnavailable } from "../http/transfer/responses.ts";
import { uploadOf } from "../http/transfer/upload.ts";
import type { BlobContext } from "./blob-context.ts";
import { countUpload } from "./measure.ts";

export async function store(
  context: BlobContext,
  req: IncomingMessage,
  res: ServerResponse,
  named?: Key,
  { isRestored = false } = {},
): Promise<PutResult> {
  context.rules.assertUploadAllowed(isRestored);
  const upload = await uploadOf(req, context, named);
  const storing = context.put.put(upload, closeSignal(res));
  const result = await countUpload(context, storing, ({ success }) => (success ? "success" : "too_few_copies"));
  if (result.success) await context.rules.noteStored(result.key);
  else logUnavailable(context.log, tooFewReplicas(result).message);
  return result;
}

export type FoundReplicas = Awaited<ReturnType<typeof findReplicas>>;

/** Asks all nodes for their replica of a blob. An `owner` should have one. Rejects with NOT_FOUND or DONT_KNOW. */
export async function findReplicas(
  { cluster, get, clock }: Pick<BlobContext, "cluster" | "get" | "clock">,
  key: Key,
  signal: AbortSignal,
) {
  const view = cluster.view();
  const answers = await askEverybody(key, view, clock, signal);
  const owners = new Set(
    view
      .writeOrder(key)
      .slice(0, view.replication)
      .map((node) => node.uuid),
  );
  if (answers.every(({ status }) => status.state === "absent")) await get.size(key, signal); // rejects with the right error
  return {
    key,
    wanted: view.replication,
    copies: answers.map(({ node, status }) => ({
      uuid: node.uuid,
      base_url: node.baseUrl,
      owner: owners.has(node.uuid),
      state: status.state,
      size: status.state === "present" ? status.sizeBytes : null,
      verified: status.state === "present" && status.verifiedAtMs ? new Date(status.verifiedAtMs).toISOString() : null,
      ...(status.state === "unknown" ? { reason: status.reason } : {}),
    })),
  };
}
