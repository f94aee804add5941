import type { ClusterView } from "../cluster/cluster-view.ts";
import { CaskError, SPACE_ADVICE } from "../core/errors.ts";
import { isShortOf } from "../core/space-policy.ts";
import type { WriteState } from "../replica/write-state.ts";

export interface AdmissionOptions {
  readonly view: () => ClusterView;
  readonly writes: Pick<WriteState, "admit" | "isLow" | "makeRoom" | "reason">;
}

interface AnnouncedUpload {
  readonly sizeBytes?: number | undefined;
  readonly quorum?: number | undefined;
}

/** Refuses an upload before its body is read if the cluster could not store it. */
export async function admitUpload({ sizeBytes, quorum }: AnnouncedUpload, options: AdmissionOptions): Promise<void> {
  const { view, writes } = options;
  if (writes.makeRoom) await writes.makeRoom(sizeBytes ?? 0);
  refuseIfNoneIsWriteable(options);
  refuseIfTooManyAreFull(view(), quorum);
  await writes.admit(sizeBytes);
}

function refuseIfNoneIsWriteable({ view, writes }: AdmissionOptions): void {
  if (view().nodes.some((node) => node.writeable)) return;
  if (writes.isLow)
    throw new CaskError(
      "NO_SPACE",
      `the disk of this node is almost full, and no other node accepts new blobs: ${SPACE_ADVICE}`,
    );
  const own = writes.reason === null ? "" : ` (this one: ${writes.reason})`;
  throw new CaskError("READ_ONLY", `no node accepts new blobs${own}`);
}

/**
 * Throws NO_SPACE if full nodes make the quorum unreachable. Otherwise each failed upload would leave useless
 * replicas on the nodes that still have room, until these are full too.
 */
function refuseIfTooManyAreFull({ nodes, writeQuorum }: ClusterView, quorum: number | undefined): void {
  const fullCount = nodes.filter(({ writeable, shortage }) => !writeable && isShortOf("upload", shortage)).length;
  if (fullCount === 0 || nodes.length - fullCount >= (quorum ?? writeQuorum)) return;
  throw new CaskError("NO_SPACE", `the disks of ${fullCount} of ${nodes.length} nodes are full: ${SPACE_ADVICE}`);
}
