import { hash } from "node:crypto";
import * as v from "valibot";
import { count, listOf, type Parsed, parserOf, text } from "../../../core/json.ts";
import type { Key } from "../../../core/key.ts";
import { MEMBERS_MAX_COUNT, SMALL_CLUSTER_MAX_COUNT } from "../../../core/limits.ts";
import { spreadReplicas } from "../../placement/failure-domains.ts";
import type { Placement } from "../../placement/placement.ts";
import { idOf, type PlacementTable, parseTable } from "../../placement/table.ts";
import type { Cluster } from "../cluster.ts";
import type { Placements } from "../placements.ts";

/**
 * With two, a search can do without one node, and an upload without four. A higher write quorum does not raise it,
 * because uploads would then fail on the larger side of a partition too.
 */
const AT_HOME_MAX_COUNT = 2;

const ID_CHARS = 12;

const HOME_NODE = v.object({
  uuid: text,
  points: count(1, 4_096),
  zone: text,
  /** What a node has said about its replicas ends with its disk. */
  store: text,
  draining: v.boolean(),
});

const HOME_PLAN = v.object({
  nodes: listOf(HOME_NODE, MEMBERS_MAX_COUNT + 1),
  table: v.nullable(v.pipe(v.unknown(), v.transform(parseTable))),
  /** The nodes in the home of a blob. */
  size: count(1),
  /** The replicas that a blob must have there. */
  leastCount: count(1),
});

type HomeNode = Parsed<typeof HOME_NODE>;

/** All that decides the homes, in the form in which it is saved and sent. */
export interface HomePlan {
  readonly nodes: readonly HomeNode[];
  readonly table: PlacementTable | null;
  readonly size: number;
  readonly leastCount: number;
}

/** Throws BAD_REQUEST. */
export const parseHomePlan: (json: unknown) => HomePlan = parserOf(HOME_PLAN, (field, why) => `${field}: ${why}`);

/** Returns null if a home would have all members. */
export function presentPlan(cluster: Cluster, table: PlacementTable | null): HomePlan | null {
  const { nodes: members, replication, leastReplicas } = cluster.view();
  const size = Math.max(SMALL_CLUSTER_MAX_COUNT, 2 * replication);
  if (members.length <= size) return null;
  const nodes = [cluster.nodeInfo(), ...cluster.members().map(({ nodeInfo }) => nodeInfo)]
    .map(({ uuid, points, zone, store, draining }) => ({ uuid, points, zone, store, draining }))
    .sort((a, b) => (a.uuid < b.uuid ? -1 : 1));
  return { nodes, table, size, leastCount: Math.min(AT_HOME_MAX_COUNT, leastReplicas) };
}

/**
 * Gives each blob its home: the first nodes of its preference list that are not draining. That list has all members,
 * whether they are up, down or full, so nodes that see different failures still agree on the homes.
 */
export class HomeMap {
  readonly plan: HomePlan;
  /** Equal for equal plans. */
  readonly id: string;
  private readonly placements: Pick<Placements, "of">;
  private readonly nodes: ReadonlyMap<string, HomeNode>;
  private placement: Placement | undefined;

  constructor(plan: HomePlan, placements: Pick<Placements, "of">) {
    this.plan = plan;
    this.placements = placements;
    this.nodes = new Map(plan.nodes.map((node) => [node.uuid, node]));
    const nodes = plan.nodes.map(({ uuid, points, zone, store, draining }) => [uuid, points, zone, store, draining]);
    const all = [nodes, plan.table && idOf(plan.table), plan.size, plan.leastCount];
    this.id = hash("sha1", JSON.stringify(all)).slice(0, ID_CHARS);
  }

  /** Returns UUIDs. */
  homeOf(key: Key): string[] {
    const { nodes, table, size } = this.plan;
    this.placement ??= this.placements.of(nodes, table).placement;
    const order = this.placement.order(key).map((uuid) => this.nodes.get(uuid) as HomeNode);
    return spreadReplicas(order, ({ draining }) => !draining, size).chosen.map(({ uuid }) => uuid);
  }

  /** Whether enough of these nodes are in the home of the blob. */
  isAtHome(key: Key, holders: readonly { readonly uuid: string }[]): boolean {
    const home = this.homeOf(key);
    return holders.filter(({ uuid }) => home.includes(uuid)).length >= this.plan.leastCount;
  }
}
