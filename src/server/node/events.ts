import { AuditFile } from "../../api/serving/audit/audit-file.ts";
import type { Metrics } from "../../api/serving/metrics.ts";
import { untilAny } from "../../core/async/deadlines.ts";
import type { QueueStatus } from "../../model/notifications/backlogs.ts";
import { Targets } from "../../model/notifications/targets.ts";
import { Webhooks } from "../../model/notifications/webhooks.ts";
import type { NodeParts } from "./parts.ts";

/** A node that stops waits so long for the answers of webhooks, and as long again to save its cursors. */
const STOP_WAIT_MS = 3_000;

export function buildEvents(parts: NodeParts) {
  const { config, metastore, objectLayer, members, authorities, metrics, backupHold, clock, log } = parts;
  const targets = new Targets({
    webhooks: config.CASK_WEBHOOKS,
    region: config.CASK_S3_API_REGION,
    authorities,
    clock,
  });
  const webhooks = new Webhooks({
    metastore,
    replicator: objectLayer.replicator,
    reader: objectLayer.objects.events,
    view: () => members.cluster.view(),
    send: (event, rule) => targets.send(event, rule),
    count: (target, result) => metrics.events.inc({ target, result }),
    isHeld: () => backupHold.isHeld(),
    keepMs: config.CASK_EVENTS_KEEP,
    clock,
    log,
  });
  // An alert notices only the increase of a counter that exists.
  for (const target of targets.names) metrics.events.inc({ target, result: "expired" }, 0);
  addGauges(metrics, webhooks);
  const stopWebhooks = async () => {
    const stopping = webhooks.stop();
    await untilAny(clock, STOP_WAIT_MS, [stopping], () => false);
    targets.close();
    await untilAny(clock, STOP_WAIT_MS, [stopping], () => false);
  };
  const auditFile = config.CASK_AUDIT_LOG ? new AuditFile(config.CASK_AUDIT_LOG, { clock, log }) : undefined;
  metrics.gauge(
    "cask_audit_dropped",
    "Lines that the audit log has dropped",
    () => auditFile?.status().dropped ?? null,
  );
  return { targets, webhooks, stopWebhooks, auditFile };
}

function addGauges(metrics: Metrics, webhooks: Webhooks): void {
  const byTarget = (name: string, help: string, add: (sum: number, queue: QueueStatus) => number) =>
    metrics.family(name, help, "target", () => {
      const groups = Map.groupBy(webhooks.status().queues, ({ target }) => target);
      return Object.fromEntries([...groups].map(([target, queues]) => [target, queues.reduce(add, 0)]));
    });
  byTarget("cask_events_backlog", "Events that a webhook has not accepted yet", (sum, { backlog }) => sum + backlog);
  byTarget("cask_events_backlog_age_seconds", "Age of the oldest event that waits", (most, queue) =>
    Math.max(most, queue.oldest_age_seconds),
  );
  byTarget("cask_events_failing", "1 if the last attempt to send an event has failed, else 0", (most, queue) =>
    Math.max(most, Number(queue.last_error !== null)),
  );
}
