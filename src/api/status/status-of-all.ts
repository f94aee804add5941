import type { StatusOfAll } from "../schemas/status.ts";
import { assessHealth } from "./health/health.ts";
import type { ClusterSnapshot } from "./snapshot.ts";

/** The response of `GET /status/?notices`. */
export function statusOfAll(snapshot: ClusterSnapshot): StatusOfAll {
  const { notices, outlook, recovering, machines } = assessHealth(snapshot);
  return {
    ...snapshot.status,
    notices: notices.map(({ from, ...notice }) => ({ ...notice, nodes: from.map(({ name }) => name) })),
    outlook,
    space: snapshot.space,
    blobs: snapshot.blobs ?? null,
    recovering,
    machines,
    scrubs: snapshot.nodes.map(({ uuid, overview }) => ({
      uuid,
      last_pass_age_seconds: overview?.scrub.lastPassAgeSeconds ?? null,
      due_seconds: overview?.scrub.dueSeconds ?? null,
    })),
  };
}
