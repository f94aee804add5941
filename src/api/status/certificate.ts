import type { StatusContext } from "../serving/context.ts";

/** The field `node.certificate` of the status, or undefined without TLS. */
export function certificateStatus(context: Pick<StatusContext, "certificate" | "clock">) {
  const certificate = context.certificate();
  if (!certificate) return undefined;
  const { subject = "", validFromDate, validToDate } = certificate;
  return {
    subject: subject.replaceAll("\n", ", "),
    valid_from: validFromDate.toISOString(),
    expires: validToDate.toISOString(),
    seconds_left: Math.floor((validToDate.getTime() - context.clock.wallMs()) / 1_000),
  };
}
