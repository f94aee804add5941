import { CaskError } from "../../core/errors.ts";
import { sendDocument } from "../http/transfer/responses.ts";
import type { BaseContext, MetricsHandler } from "./context.ts";

const READING_METRICS = { action: "cask:ReadMetrics", bucket: null } as const;

/** The name of a node often has that of its host. No other series names a bucket, an object, a key or an address. */
const SERIES_BY_MEMBER = /^\w+\{.*\bmember=".*\n/gm;

/**
 * Serves Prometheus metrics. On a machine with several drives, `machineAddress` gives its main port and the metrics
 * of all its nodes.
 */
export function metricsHandler(
  { access, metrics }: BaseContext,
  port: "main" | "s3",
  publicMetrics: "main" | "all" | "none",
  machineAddress?: { readonly port: number; metrics(): Promise<string | null> },
): MetricsHandler {
  return async (req, res, extension) => {
    const isAdmitted = publicMetrics === "all" || publicMetrics === port || (await extension?.admit());
    if (!isAdmitted) access.check(req, READING_METRICS);
    const isForMachine = machineAddress && (port === "s3" || req.socket.localPort === machineAddress.port);
    const text = isForMachine ? await machineAddress.metrics() : (await metrics.page()).text;
    if (text === null) throw new CaskError("DONT_KNOW", "the metrics of this machine's drives did not arrive in time");
    const further = (await extension?.furtherMetrics()) ?? "";
    const isForStranger = publicMetrics === "main" && isAdmitted && !access.may(access.callerOf(req), READING_METRICS);
    const shown = isForStranger ? text.replaceAll(SERIES_BY_MEMBER, "") : text;
    sendDocument(res, 200, { "content-type": metrics.contentType }, further + shown);
  };
}
