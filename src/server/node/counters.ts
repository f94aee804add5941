import type { Metrics } from "../../api/serving/metrics.ts";
import type { DhtCounters } from "../../dht/node/dependencies.ts";

export function countersOf(metrics: Metrics): DhtCounters {
  return {
    rebalanced: ({ result }) => metrics.countRepair(result),
    deleted: () => metrics.rebalanceDeletes.inc(),
    quarantined: () => metrics.quarantines.inc(),
    memberChanged({ from, to }) {
      if (to === "alive" && from !== "suspect") metrics.joins.inc();
      if (to === "left" || to === "dead") metrics.leaves.inc();
    },
  };
}
