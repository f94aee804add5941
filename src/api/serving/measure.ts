import type { IncomingMessage, ServerResponse } from "node:http";
import { CaskError, type ErrorCode } from "../../core/errors.ts";
import { STATUS_OF_CODE } from "../http/transfer/responses.ts";
import { CLIENT_ROUTES } from "../schemas/routes.ts";
import type { RequestContext } from "./blob-context.ts";

const METHODS = new Set(["DELETE", "GET", "HEAD", "POST", "PUT"]);

const OF_OTHER_NODES: ReadonlySet<ErrorCode> = new Set(["TOO_FEW_COPIES", "DONT_KNOW", "PEER_FAILED", "PEER_SLOW"]);

/** Records a request in the metrics. `route` must come from a fixed list, because it becomes a label. */
export function measure(
  { metrics, clock, foreground, traffic }: RequestContext,
  route: string,
  req: IncomingMessage,
  res: ServerResponse,
): void {
  const begunMs = clock.nowMs();
  const asked = req.method ?? "";
  const method = METHODS.has(asked) ? asked : "other";
  const ended = CLIENT_ROUTES.has(route) ? foreground.begin() : undefined;
  const count = () => {
    ended?.();
    const status = res.writableFinished ? String(res.statusCode) : "cut";
    const seconds = (clock.nowMs() - begunMs) / 1000;
    metrics.requests.observe({ route, method, status }, seconds);
    if (ended) traffic.note(seconds);
  };
  // The client may have gone during the lookup, in which case no event will follow.
  if (res.closed) count();
  else res.once("close", count);
}

type UploadResult = "success" | "too_few_copies" | "refused";

/**
 * Counts an upload by what its client gets, wherever it fails. Faults of the client don't count. `resultOf` returns
 * null for what is not counted.
 */
export async function countUpload<T>(
  { metrics }: Pick<RequestContext, "metrics">,
  upload: Promise<T>,
  resultOf: (value: T) => UploadResult | null = () => "success",
): Promise<T> {
  const count = (result: UploadResult | null) => result && metrics.uploads.inc({ result });
  try {
    const value = await upload;
    count(resultOf(value));
    return value;
  } catch (error) {
    if (error instanceof CaskError && STATUS_OF_CODE[error.code] >= 500 && error.code !== "NOT_BUILT") {
      count(OF_OTHER_NODES.has(error.code) ? "too_few_copies" : "refused");
    }
    throw error;
  }
}
