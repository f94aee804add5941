import type { ClusterView } from "../../cluster/cluster-view.ts";
import { CaskError } from "../../core/errors.ts";

/** Throws NOT_BUILT if members run version 0.1. `harm`: what they would do. */
export function assertUpgraded({ nodes }: Pick<ClusterView, "nodes">, harm: string): void {
  const older = nodes.filter(({ version }) => version === "" || version.startsWith("0.1."));
  if (older.length === 0) return;
  const urls = older.map(({ baseUrl }) => baseUrl).join(", ");
  throw new CaskError("NOT_BUILT", `these nodes would ${harm}: upgrade them first: ${urls}`);
}
