import type { NodeHealth } from "../../peer/overview-protocol.ts";
import type { NodeState } from "./impact.ts";

/** A node's ages, which it measured at some moment between the two times on this node's clock. */
export interface TimedAges extends Pick<NodeHealth, "watermarkAgeMs" | "gapAgeMs" | "oneDomainGapAgeMs"> {
  readonly askedMs: number;
  readonly answeredMs: number;
}

/** Which uploads a question about health must cover. */
export interface Cutoff {
  /** Uploads that were acknowledged later may still lack replicas. */
  readonly atMs: number;
  /** Whether nodes must compare their replicas even if no node knows of a gap. */
  readonly needsComparison: boolean;
}

export type Coverage = Pick<NodeState, "isBehindCutoff" | "mayHaveGaps" | "mayHoldOnlyReplicas">;

/** Compares a node's watermark with the gaps that any node has seen. Delays in the network count against the node. */
export function coverageOf(node: TimedAges, all: readonly TimedAges[], cutoff: Cutoff): Coverage {
  const watermarkMs = node.askedMs - (node.watermarkAgeMs ?? Number.POSITIVE_INFINITY);
  const gapMs = Math.max(...all.map(({ answeredMs, gapAgeMs }) => answeredMs - gapAgeMs));
  const oneDomainGapMs = Math.max(...all.map(({ answeredMs, oneDomainGapAgeMs }) => answeredMs - oneDomainGapAgeMs));
  const mayHaveGaps = watermarkMs <= gapMs;
  return {
    isBehindCutoff: watermarkMs <= cutoff.atMs && (mayHaveGaps || cutoff.needsComparison),
    mayHaveGaps,
    mayHoldOnlyReplicas: watermarkMs <= oneDomainGapMs,
  };
}
