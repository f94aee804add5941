import type { Status } from "./status.ts";

type Facts = Pick<Status, "node" | "members" | "replication" | "names">;

interface Member {
  /** A node without a zone is its own. */
  readonly zone: string;
  readonly isUp: boolean;
  readonly writeable: boolean;
  readonly votes: boolean;
}

/** Answers "what happens if this machine fails now?" for each zone, in sentences. Equal answers are joined. */
export function outlookOf(facts: Facts): string[] {
  if (facts.members.length === 0 || !facts.names.complete) return [];
  const all = [{ ...facts.node, state: "alive" }, ...facts.members].map(({ zone, uuid, state, writeable }) => ({
    zone: zone ?? uuid,
    isUp: state === "alive" || state === "suspect",
    writeable,
    votes: !facts.names.learners.includes(uuid),
  }));
  const byEffect = Map.groupBy(zonesOf(all.filter(({ isUp }) => isUp)), (zone) => effectOf(zone, all, facts));
  const any = facts.node.zone === null ? "any one node" : "any one zone";
  const lines = [...byEffect].map(
    ([effect, zones]) => `If ${byEffect.size === 1 ? any : zones.join(" or ")} fails now, ${effect}.`,
  );
  const advice =
    "Set CASK_NAMES_QUORUM=majority on all nodes, so that lists and conditional writes survive the loss of a zone.";
  return wouldMajorityHelp(all, facts) ? [...lines, advice] : lines;
}

function zonesOf(members: readonly Member[]): string[] {
  return [...new Set(members.map(({ zone }) => zone))].sort();
}

function effectOf(failed: string, all: readonly Member[], { replication, names }: Facts): string {
  const left = all.filter(({ zone, isUp }) => isUp && zone !== failed);
  const writers = left.filter(({ writeable }) => writeable);
  const hasZones = !names.majority || zonesOf(writers).length >= Math.min(2, replication.wanted);
  const [votersCount, leftCount] = [all.filter(({ votes }) => votes).length, left.filter(({ votes }) => votes).length];
  const uploads = leftCount >= names.quorum && writers.length >= replication.needed && hasZones;
  const lists = votersCount - leftCount < names.least_quorum;
  const works = {
    "some downloads": zonesOf(all.filter((member) => !left.includes(member))).length < replication.wanted,
    uploads,
    lists,
    "conditional writes": uploads && lists && 2 * leftCount > votersCount,
  };
  const failing = Object.entries(works).flatMap(([what, isWorking]) => (isWorking ? [] : what));
  if (left.length === 0) return "no node is left";
  if (failing.length === 0) return "clients are still served";
  return `these get 503: ${failing.join(", ")}${lists ? "" : ". Downloads are stale or refused"}`;
}

/** Not with a quorum of 1, or with fewer than three zones: uploads that succeed now would fail. */
function wouldMajorityHelp(all: readonly Member[], { names, replication }: Facts): boolean {
  const sizes = [...Map.groupBy(all, ({ zone }) => zone).values()].map(({ length }) => length).sort((a, b) => b - a);
  return !names.majority && replication.needed > 1 && sizes.length >= 3 && (sizes[0] as number) >= names.least_quorum;
}
