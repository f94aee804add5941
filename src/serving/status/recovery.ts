import { formatCount } from "../../core/format.ts";
import type { Status } from "./status.ts";

/** Why no other node should stop now, as far as this node knows. Null if one may. */
export function recoveringBecause({ node, members, names, repair }: Status): string | null {
  if (!node.joined) return "has not joined its neighbors yet";
  const absent = members.filter(({ state, draining }) => state !== "alive" && !draining);
  if (absent.length > 0) return `waits for ${absent.map(({ base_url }) => base_url).join(", ")}`;
  if (!names.complete) return "fetches the names of files";
  if (node.incomplete) return "is being rebuilt";
  if (!repair.reconcile.caughtUp) return "compares its replicas with other nodes, and sends what they lack";
  const { retries } = repair.repair;
  return retries > 0 ? `will try again to repair ${formatCount(retries, "blob")}` : null;
}
