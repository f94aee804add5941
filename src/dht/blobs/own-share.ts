import { hash } from "node:crypto";
import { Pacer } from "../../core/async/steps.ts";
import type { Key } from "../../core/key.ts";
import type { Services } from "../../core/services.ts";
import { accepts, type ClusterView, type ViewNode } from "../cluster/cluster-view.ts";
import type { BlobShare } from "../peer/sample-protocol.ts";
import type { OwnSample } from "./own-sample.ts";
import { Sample } from "./sample.ts";

export interface OwnShareHooks {
  /** Whether the owners have this node's blobs. */
  isCaughtUp(): boolean;
}

export interface OwnShareOptions extends OwnShareHooks, Pick<Services, "clock"> {
  readonly view: () => ClusterView;
  readonly ownSample: Pick<OwnSample, "answer">;
}

/**
 * Counts the standalone blobs whose first owner is this node, among the owners that take replicas. Once repair has
 * caught up, that owner has the blob. So the shares of all nodes add up to the total, and no key must be sent.
 *
 * Returns null if that does not hold now, or if the sample is not drawn yet.
 */
export async function countOwnShare(options: OwnShareOptions, signal: AbortSignal): Promise<BlobShare | null> {
  const view = options.view();
  const others = view.nodes.filter((node) => (node.live || node.awaited) && !counts(node));
  // These could be all the owners of a blob.
  if (others.length >= view.replication || !options.isCaughtUp()) return null;
  const report = await options.ownSample.answer();
  if (report === "counting") return null;

  const isOwn = (key: Key) => view.repairOrder(key).find(counts) === view.ownNode;
  const sample = Sample.commonTo([report]);
  const pacer = new Pacer(options.clock, signal);
  for (const [key, sizeBytes] of report.blobs) {
    if (pacer.mustPause()) await pacer.pause();
    if (isOwn(key)) sample.add(key, sizeBytes);
  }
  const division = hash("sha1", [view.ringDigest, ...others.map(({ uuid }) => uuid).sort()].join());
  return { ...sample.totals(), division };
}

function counts(node: ViewNode): boolean {
  return node.live && accepts(node, "rebalance");
}
