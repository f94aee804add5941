import type { StatusContext } from "../../../../src/api/serving/context.ts";
import { baseContext, type Parts, statusContext } from "../../../../src/server/node/contexts.ts";
import { buildLossSearches } from "../../../../src/server/node/loss-searches.ts";
import type { NodeParts } from "../../../../src/server/node/parts.ts";

/** The sources of a simulated node's status. It has no access keys, webhooks or backups, and counts no blobs. */
export function statusContextOf(built: NodeParts): StatusContext {
  const parts = {
    ...buildLossSearches(built),
    ...built,
    guards: { access: { closedBecause: null } },
    refusedReloads: new Map(),
    certificates: {},
    declaredBuckets: { areAwaited: false },
    continuousBackup: { status: () => null },
    webhooks: { status: () => ({ queues: [], problems: [] }) },
    blobCounter: { totals: async () => null },
  } as unknown as Parts;
  return statusContext(parts, baseContext(parts));
}
