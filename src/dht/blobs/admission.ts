import { CaskError, SPACE_ADVICE } from "../../core/errors.ts";
import { isShortOf } from "../../core/space-policy.ts";
import type { ClusterView, ViewNode } from "../cluster/cluster-view.ts";
import { meetsQuorum, writeQuorumOf } from "../placement/write-quorum.ts";
import type { WriteState } from "../replica/write-state.ts";

export interface AdmissionOptions {
  readonly view: () => ClusterView;
  readonly writes: Pick<WriteState, "admit" | "isLow" | "makeRoom" | "reason" | "unlessHanging">;
  /** Objects must have replicas in two zones, if the cluster has two (CASK_NAMES_QUORUM=majority). */
  readonly needsTwoZones?: boolean;
}

interface AnnouncedUpload {
  readonly sizeBytes?: number | undefined;
  readonly quorum?: number | undefined;
}

/** Refuses an upload before its body is read if the cluster could not store it. */
export async function admitUpload({ sizeBytes, quorum }: AnnouncedUpload, options: AdmissionOptions): Promise<void> {
  const { writes } = options;
  await writes.makeRoom(sizeBytes ?? 0);
  refuseIfNoneIsWriteable(options);
  refuseIfTooManyAreFull(options, quorum);
  await writes.admit(sizeBytes);
}

function refuseIfNoneIsWriteable({ view, writes }: AdmissionOptions): void {
  if (view().nodes.some((node) => node.writeable)) return;
  if (writes.isLow)
    throw new CaskError(
      "NO_SPACE",
      `the disk of this node is almost full (below CASK_KEEP_FREE), and no other node accepts new blobs: ${SPACE_ADVICE}`,
    );
  const own = writes.reason === null ? "" : ` (this one: ${writes.reason})`;
  throw new CaskError("READ_ONLY", `no node accepts new blobs${own}`);
}

/**
 * Throws if full nodes make the quorum or a second zone unreachable. Otherwise each failed upload would leave useless
 * replicas on the nodes that still have room, until these are full too.
 */
function refuseIfTooManyAreFull({ view, needsTwoZones }: AdmissionOptions, quorum: number | undefined): void {
  const { nodes, writeQuorum, replication } = view();
  const fullCount = nodes.filter(isFull).length;
  if (fullCount === 0) return;

  const staying = nodes.filter(({ draining }) => !draining);
  const needed = writeQuorumOf(staying, {
    replication,
    writeQuorum: quorum ?? writeQuorum,
    needsTwoZones: needsTwoZones === true && quorum === undefined,
  });
  const suffice = (isEligible: (node: ViewNode) => boolean) => meetsQuorum(nodes.filter(isEligible), needed);
  const problem = `the disks of ${fullCount} of ${nodes.length} nodes are full`;
  if (!suffice((node) => !node.draining && !isFull(node)))
    throw new CaskError("NO_SPACE", `${problem} (below CASK_KEEP_FREE): ${SPACE_ADVICE}`);
  if (!suffice(mayStore)) {
    throw new CaskError(
      "TOO_FEW_COPIES",
      `${problem}, and too many others are down or read-only; /status/ shows which`,
    );
  }
}

function isFull({ writeable, shortage }: ViewNode): boolean {
  return !writeable && isShortOf("upload", shortage);
}

/** Gossip reports a node as dead if only its gossip port is blocked, so its requests must have failed too. */
function mayStore({ live, writeable, peer }: ViewNode): boolean {
  return live ? writeable : !peer.unreachableBecause;
}
