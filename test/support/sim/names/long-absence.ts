import type { NodeRun } from "../node-run.ts";
import { isGood, type KnownBlob } from "../oracle.ts";
import type { SimCluster } from "../sim-cluster.ts";
import type { NameClients } from "./clients.ts";
import { BUCKET, putFile } from "./requests.ts";

/** Longer than the others need to remove the bytes of a deleted file and to forget its row. */
const AWAY_MS = 200_000;
const NAME = "deleted during an absence";

/** A node that was down for long must still learn which of its bytes belong to a deleted file. */
export async function deleteDuringAbsence(cluster: SimCluster, clients: NameClients): Promise<void> {
  const anyNode = () => clients.sdk.anyNode() as NodeRun;
  void putFile(anyNode(), { name: NAME, bytes: clients.newBytes() });
  await cluster.pass(5_000);
  const key = anyNode().shownVersion(BUCKET, NAME)?.details.parts[0]?.key;
  const blob = (key && cluster.oracle.blobs.get(key)) as KnownBlob;
  const away = cluster.hosts.find(({ disk }) => isGood(disk, blob));
  if (!away) throw new Error("a cluster without faults can't store a file");
  cluster.kill(away, "stays away for long", AWAY_MS);
  void anyNode().objects.remove(BUCKET, NAME);
  await cluster.pass(AWAY_MS + 120_000);
  if (cluster.oracle.knownReplicas(blob).length > 0) cluster.oracle.breach("a deleted file is still on a disk");
}
