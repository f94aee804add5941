/**
 * How metadata quorums are counted. Requests count the nodes that have answered, and health those that would remain.
 */

import type { StaleReads } from "./object-version.ts";

/**
 * Who must answer a fetch.
 *
 * - `quorum`: so many that one of them has each settled change.
 * - `majority`: more than half of the members.
 * - `deciding`: both of these.
 * - `keys`: so many that one of them has each change that was written with the quorum `majority` (decision 098).
 * - `all`: all nodes, also candidates and learners.
 */
export type PullScope = "quorum" | "majority" | "deciding" | "keys" | "all";

interface ReadRule {
  readonly voterCount: number;
  /** Every acknowledged change is on at least so many voters. */
  readonly leastQuorum: number;
}

interface WriteRule {
  readonly voterCount: number;
  /** The number of nodes that must store a change. */
  readonly quorum: number;
  /** See `isStrictQuorum`. */
  readonly isStrict: boolean;
}

/** The nodes that store a change, without learners. */
interface Confirmations {
  readonly count: number;
  /** Those among them whose metadata is complete. */
  readonly completeCount: number;
  readonly haveAllAnswered: boolean;
}

export function majorityOf(voterCount: number): number {
  return Math.floor(voterCount / 2) + 1;
}

interface QuorumSettings {
  /** CASK_NAMES_QUORUM=majority. */
  readonly needsMajority: boolean;
  readonly writeQuorum: number;
  readonly staleReads: StaleReads;
}

/**
 * Whether only nodes with complete metadata may confirm a change, and a lowered quorum counts only once all members
 * know of it. Without these rules, a node that is cut off can miss a write although it believes to be in every quorum.
 *
 * A quorum of 1 is safe without them, because a write of a named object then needs an answer from every member. It must
 * do without them, so that Cockatiel's uploads succeed on any node that is alone.
 */
export function isStrictQuorum({ needsMajority, writeQuorum, staleReads }: QuorumSettings): boolean {
  return needsMajority || staleReads === "never" || (staleReads === "auto" && writeQuorum > 1);
}

/** Whether two changes can be acknowledged by groups of nodes that have no node in common. */
export function allowsDisjointQuorums({ voterCount, leastQuorum }: ReadRule): boolean {
  return leastQuorum < majorityOf(voterCount);
}

/** Whether a fetch succeeds although so many voters are silent or incomplete. It never does for `all`. */
export function canPullWithout(silentCount: number, scope: PullScope, { voterCount, leastQuorum }: ReadRule): boolean {
  const majority = majorityOf(voterCount);
  const overlapsWrites = silentCount < leastQuorum;
  const hasMajority = voterCount - silentCount >= majority;
  switch (scope) {
    case "quorum":
      return overlapsWrites;
    case "majority":
      return hasMajority;
    case "deciding":
      return overlapsWrites && hasMajority;
    case "keys":
      return overlapsWrites || silentCount < majority;
    case "all":
      return false;
  }
}

/** Returns how many of the confirmations count toward the write quorum. */
export function countCopies(confirmations: Confirmations, { voterCount, quorum, isStrict }: WriteRule): number {
  // Unless the quorum is a bare majority, incomplete nodes count: adding one beside a dead node must restore writes.
  const isLenient = 2 * quorum !== voterCount + 1 || confirmations.haveAllAnswered;
  return isLenient && !isStrict ? confirmations.count : confirmations.completeCount;
}
