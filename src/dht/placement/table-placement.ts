import type { Key } from "../../core/key.ts";
import type { Partitions } from "./even-out.ts";
import { OrderCache } from "./order-cache.ts";
import type { PlacedNode, Placement, Segment } from "./placement.ts";
import { acrossZones, type Ring, zonesOf } from "./ring.ts";
import { firstHex, firstKey, PARTITIONS_COUNT, type PlacementTable, partitionOf, uuidsIn } from "./table.ts";

/**
 * The nodes of the table come first, then all others in the order of the ring. So a new node, or
 * one that is down, needs no new table.
 */
export class TablePlacement implements Placement {
  private readonly ring: Ring;
  private readonly owners: Partitions;
  private readonly zones: ReadonlyMap<string, string> | null;
  private readonly orders = new OrderCache(PARTITIONS_COUNT);
  private all: readonly Segment[] | undefined;

  /** `nodes`: those of the ring. */
  constructor(ring: Ring, nodes: readonly PlacedNode[], table: PlacementTable) {
    this.ring = ring;
    this.owners = uuidsIn(table);
    this.zones = zonesOf(nodes);
  }

  order(key: Key): readonly string[] {
    return this.orderOf(partitionOf(key));
  }

  segments(): readonly Segment[] {
    this.all ??= Array.from({ length: PARTITIONS_COUNT }, (_, i) =>
      segmentOf(firstHex(i), firstHex(i + 1), () => this.orderOf(i)),
    );
    return this.all;
  }

  private orderOf(partition: number): readonly string[] {
    const known = this.orders.get(partition);
    if (known) return known;
    const others = this.ring.order(firstKey(partition));
    const owners = (this.owners[partition] as readonly string[]).filter((uuid) => others.includes(uuid));
    const order = [...new Set([...owners, ...others])];
    return this.orders.keep(partition, this.zones ? acrossZones(order, this.zones) : order);
  }
}

/** Computes an order when it is used: all at once would block requests for too long. */
function segmentOf(from: string, to: string, order: () => readonly string[]): Segment {
  return {
    from,
    to,
    get order() {
      return order();
    },
  };
}
