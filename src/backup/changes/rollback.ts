import type { Cask } from "../../client/cask-on-node.ts";
import { ignoring } from "../../core/errors.ts";
import type { ClusterState } from "../../protocol/backup.ts";
import { pathTo } from "../../protocol/routes.ts";
import type { Header } from "../snapshot.ts";
import type { Target } from "../target.ts";
import { changeMs, listChanges, verifyChanges } from "./change-file.ts";

/**
 * Returns a snapshot's last saved state if that has changes which the cluster lacks, as after its disks were put back from a
 * copy. The older state of the cluster must not quietly supersede it. Rejects with DONT_KNOW if too few nodes respond.
 */
export async function findRollback(cask: Cask, target: Target, snapshot: string): Promise<Header["rolledBackFrom"]> {
  for (const file of (await listChanges(target, snapshot)).toReversed()) {
    const header = await verifyChanges(target, file).catch(ignoring("CORRUPT"));
    if (!header?.position) continue;
    const query = `?position=${encodeURIComponent(JSON.stringify(header.position))}`;
    const state = await cask.requests.json<ClusterState>(pathTo("backup-state") + query);
    // Nodes before 0.6 don't answer the question.
    return state.has_position === false ? { snapshot, time: new Date(changeMs(file)).toISOString() } : undefined;
  }
  return undefined;
}
