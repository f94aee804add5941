import { CaskError } from "../core/errors.ts";
import type { FileExchange } from "./context.ts";

/** Rejects with UNAUTHORIZED or FORBIDDEN if this port needs a key for the metrics (CASK_PUBLIC_METRICS). */
export async function sendMetrics({ context, req, res }: FileExchange, port: "main" | "s3"): Promise<void> {
  const { publicMetrics, access, metrics, machineAddress } = context;
  if (publicMetrics !== "all" && publicMetrics !== port) access.check(req, { action: "cask:Inspect", bucket: null });
  const isForMachine = machineAddress && (port === "s3" || req.socket.localPort === machineAddress.port);
  const text = isForMachine ? await machineAddress.metrics() : (await metrics.page()).text;
  if (text === null) throw new CaskError("DONT_KNOW", "the metrics of this machine's drives did not arrive in time");
  res.setHeader("content-type", metrics.contentType);
  res.end(text);
}
