import type { FileExchange } from "./context.ts";

/** Rejects with UNAUTHORIZED or FORBIDDEN if this port needs a key for the metrics (CASK_PUBLIC_METRICS). */
export async function sendMetrics({ context, req, res }: FileExchange, port: "main" | "s3"): Promise<void> {
  const { publicMetrics, access, metrics } = context;
  if (publicMetrics !== "all" && publicMetrics !== port) access.check(req, { action: "cask:Inspect", bucket: null });
  const { contentType, text } = await metrics.page();
  res.setHeader("content-type", contentType);
  res.end(text);
}
