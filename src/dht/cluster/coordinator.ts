import type { StepResult } from "../../core/async/worker.ts";
import { CaskError, messageOf } from "../../core/errors.ts";
import { keyOfHex } from "../../core/key.ts";
import type { Services } from "../../core/services.ts";
import type { PlacedNode } from "../placement/placement.ts";
import {
  givenTable,
  idOf,
  isFor,
  isLater,
  movesBetween,
  type PlacementTable,
  parseTable,
  type Tables,
  type Wanted,
} from "../placement/table.ts";
import type { Cluster } from "./cluster.ts";
import { isLive } from "./membership.ts";
import type { Placements } from "./placements.ts";

/** The first live node in the preference list of this key makes new tables. */
const COORDINATED_KEY = keyOfHex("0".repeat(40));

export interface CoordinatorOptions extends Pick<Services, "clock" | "log"> {
  readonly cluster: Pick<Cluster, "view" | "members" | "nodeInfo">;
  readonly placements: Placements;
  /** CASK_TRIM_GRACE: the cluster must be unchanged for this time. */
  readonly graceMs: number;
  /** Computes the next placement tables, like the function `makeTables`. */
  readonly makeTables: (current: PlacementTable | null, wanted: Wanted) => Promise<Tables>;
}

/**
 * Keeps the placement table up to date: fetches later ones from other nodes, and makes the next one
 * if this node is the coordinator. For a moment there can be two coordinators. Then the later table
 * wins, and some blobs are moved needlessly.
 */
export class Coordinator {
  private readonly options: CoordinatorOptions;
  private made: { readonly from: string; readonly tables: Promise<Tables> } | null = null;

  constructor(options: CoordinatorOptions) {
    this.options = options;
  }

  async step(signal?: AbortSignal): Promise<StepResult> {
    if (!this.options.placements.usesTable) return "idle";
    await this.adoptNewerTables(signal);
    if (this.isCoordinator && this.mayMake()) await this.makeNext();
    return "idle";
  }

  /** The table in use, and the one that would be made now. Equal requests share the work. */
  tables(): Promise<Tables> {
    const { placements, makeTables } = this.options;
    const wanted = this.wanted();
    const from = JSON.stringify([placements.reported, wanted]);
    if (this.made?.from !== from) {
      const made = { from, tables: makeTables(placements.table, wanted) };
      this.made = made;
      made.tables.catch(() => {
        if (this.made === made) this.made = null;
      });
    }
    return this.made.tables;
  }

  /**
   * For operators, on any node: makes the next table now, or uses the partitions of a given one
   * until the members change. Rejects with BAD_REQUEST if this node uses the ring.
   */
  async change(given: PlacementTable | null): Promise<PlacementTable> {
    const { placements } = this.options;
    if (!placements.usesTable) {
      throw new CaskError("BAD_REQUEST", "this node places blobs by the ring: set CASK_PLACEMENT=table on all nodes");
    }
    await this.adoptNewerTables(); // the new table's version must exceed that of every other node
    if (given)
      await this.use(givenTable(given, (placements.table?.version ?? 0) + 1, this.wanted()), "given by an operator");
    else await this.makeNext();
    return placements.table as PlacementTable;
  }

  private async makeNext(): Promise<void> {
    const { current, next } = await this.tables();
    await this.use(next, `${movesBetween(current, next)} replicas of partitions move`);
  }

  /** Other nodes see the id of the table in this node's metadata, and fetch it. */
  private async use(table: PlacementTable, why: string): Promise<void> {
    const { placements, log } = this.options;
    if (await placements.adopt(table)) log.info({}, `new placement table ${idOf(table)}: ${why}`);
  }

  private get isCoordinator(): boolean {
    const view = this.options.cluster.view();
    return view.order(COORDINATED_KEY)[0]?.uuid === view.self;
  }

  private async adoptNewerTables(signal?: AbortSignal): Promise<void> {
    const { cluster, placements, log } = this.options;
    for (const { nodeInfo, state } of cluster.members()) {
      if (state !== "alive" || !isLater(nodeInfo.placement, placements.reported)) continue;
      try {
        const json = await cluster.view().node(nodeInfo.uuid)?.peer.fetchTable?.(signal);
        const table = json ? parseTable(json) : null;
        if (table && (await placements.adopt(table)))
          log.info({}, `placement table ${idOf(table)} from ${nodeInfo.base_url} is in use now`);
      } catch (error) {
        log.warn({}, `could not use the placement table of ${nodeInfo.base_url}, will retry: ${messageOf(error)}`);
      }
    }
  }

  private mayMake(): boolean {
    const { cluster, placements, graceMs, clock } = this.options;
    const { nodes, joined, isEverywhere, disagreements, stableSinceMs } = cluster.view();
    if (!joined || isEverywhere || disagreements.length > 0 || clock.nowMs() - stableSinceMs < graceMs) return false;
    // A minority can't know which members were removed.
    if (nodes.filter(({ live }) => live).length <= nodes.length / 2) return false;
    return !placements.table || !isFor(placements.table, this.wanted());
  }

  private wanted(): Wanted {
    return { nodes: this.nodes(), copies: this.options.cluster.view().replication };
  }

  /**
   * Members that are not being drained. Those that are down return with their replicas, so they
   * stay in the table as they are. But none enters a later table while it is down.
   */
  private nodes(): PlacedNode[] {
    const { cluster, placements } = this.options;
    const { table } = placements;
    const members = cluster.members().filter(({ nodeInfo }) => !nodeInfo.draining);
    const own = cluster.nodeInfo();
    const live = [...(own.draining ? [] : [own]), ...members.filter(isLive).map(({ nodeInfo }) => nodeInfo)];
    const down = members.filter((member) => !isLive(member)).map(({ nodeInfo }) => nodeInfo);
    const placed = table ? table.nodes.filter(({ uuid }) => down.some((info) => info.uuid === uuid)) : down;
    const haveZones = live.every(({ zone }) => zone !== "");
    return [...live, ...placed].map(({ uuid, points, zone }) => ({
      uuid,
      points,
      ...(haveZones && zone ? { zone } : {}),
    }));
  }
}
