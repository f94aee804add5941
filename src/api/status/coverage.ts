import type { NodeHealth } from "../schemas/overview.ts";
import type { NodeState } from "./impact.ts";

/** A node's ages, which it measured at some moment between the two times on this node's clock. */
export interface TimedAges extends Pick<NodeHealth, "watermarkAgeMs" | "gapAgeMs" | "oneDomainGapAgeMs" | "audit"> {
  readonly askedMs: number;
  readonly answeredMs: number;
}

/** Which uploads a question about health must cover. */
export interface Cutoff {
  /** Uploads that were acknowledged later may still lack replicas. */
  readonly atMs: number;
  /** Whether nodes must audit their storage and compare their replicas, even if no node knows of a gap. */
  readonly needsComparison: boolean;
}

export type Coverage = Pick<NodeState, "isBehindCutoff" | "mayHaveGaps" | "mayHoldOnlyReplicas">;

/** Compares a node's watermark with the gaps that any node has seen. Delays in the network count against the node. */
export function coverageOf(node: TimedAges, all: readonly TimedAges[], cutoff: Cutoff): Coverage {
  const watermarkMs = node.askedMs - (node.watermarkAgeMs ?? Number.POSITIVE_INFINITY);
  const gapMs = Math.max(...all.map(({ answeredMs, gapAgeMs }) => answeredMs - gapAgeMs));
  const oneDomainGapMs = Math.max(...all.map(({ answeredMs, oneDomainGapAgeMs }) => answeredMs - oneDomainGapAgeMs));
  const mayHaveGaps = watermarkMs <= gapMs;
  const missesUploads = watermarkMs <= cutoff.atMs && (mayHaveGaps || cutoff.needsComparison);
  // A loss that is found after the cutoff may date from before it, and only a later comparison shows what it has taken.
  const lossMs = Math.max(
    ...all.map(({ answeredMs, audit }) => answeredMs - (audit.lossAgeMs ?? Number.POSITIVE_INFINITY)),
  );
  const missesLosses = cutoff.needsComparison && watermarkMs <= lossMs;
  return {
    isBehindCutoff: missesUploads || missesLosses,
    mayHaveGaps,
    mayHoldOnlyReplicas: watermarkMs <= oneDomainGapMs,
  };
}

/** What a running node lacks for a clean audit that began after the cutoff. */
export function auditStateOf(node: TimedAges, cutoff: Cutoff): NodeState["audit"] {
  if (!cutoff.needsComparison) return undefined;
  const cleanMs = node.askedMs - (node.audit.cleanAgeMs ?? Number.POSITIVE_INFINITY);
  if (cleanMs > cutoff.atMs) return undefined;
  return node.audit.isPending ? "pending" : "due";
}
