import { LRUCache } from "lru-cache";
import { KeyedMutex } from "../../core/async/keyed-mutex.ts";
import { CaskError } from "../../core/errors.ts";
import type { PlacedNode, Placement } from "../placement/placement.ts";
import { type Ring, Rings } from "../placement/ring.ts";
import { idOf, isLater, type PlacementTable, parseTable } from "../placement/table.ts";
import { TablePlacement } from "../placement/table-placement.ts";
import type { FileSystem } from "../storage/fs/file-system.ts";
import { StateFile } from "../storage/fs/state-file.ts";

/** How many placements are cached. A view needs one with, and one without, the nodes that are expected to return. */
const KEPT_COUNT = 4;

/** What a node reports that has no table yet. */
const NO_TABLE = "0";

/** Places blobs by the ring, or by a table over it (CASK_PLACEMENT). */
export class Placements {
  private readonly rings = new Rings();
  private readonly file: StateFile | null;
  private readonly mutex = new KeyedMutex();
  private current: PlacementTable | null = null;
  private id = NO_TABLE;
  private readonly kept = new LRUCache<string, TablePlacement>({ max: KEPT_COUNT });

  /** `file`: where the table is saved. Null: this node uses the ring. */
  constructor(file: StateFile | null = null) {
    this.file = file;
  }

  /** Rejects with BAD_ROOT if the saved table is damaged. */
  static async load(stateFolder: string, usesTable: boolean, files?: FileSystem): Promise<Placements> {
    if (!usesTable) return new Placements();
    const file = new StateFile(stateFolder, "placement.json", files);
    const placements = new Placements(file);
    const json = await file.read(parseTable);
    if (!json) return placements;
    try {
      placements.use(parseTable(json));
    } catch (error) {
      const message = "placement.json is invalid: move it away, and this node gets the table of the others";
      throw new CaskError("BAD_ROOT", message, error);
    }
    return placements;
  }

  get usesTable(): boolean {
    return this.file !== null;
  }

  get table(): PlacementTable | null {
    return this.current;
  }

  /** The id of the table, for other nodes. Empty if this node uses the ring. */
  get reported(): string {
    return this.usesTable ? this.id : "";
  }

  /**
   * Uses a table if it is later than the current one, and returns whether it was. The table is
   * saved first: after a restart, this node must not place blobs by an earlier one than it has
   * reported.
   */
  adopt(table: PlacementTable): Promise<boolean> {
    return this.mutex.run("table", async () => {
      if (!this.file || !isLater(idOf(table), this.id)) return false;
      await this.file.write(table);
      this.use(table);
      return true;
    });
  }

  private use(table: PlacementTable): void {
    this.current = table;
    this.id = idOf(table);
    this.kept.clear();
  }

  /** `digest` is equal on nodes that place all blobs alike. */
  of(nodes: readonly PlacedNode[], table = this.current): { readonly placement: Placement; readonly digest: string } {
    const { ring, digest: ofRing } = this.rings.of(nodes);
    if (!table) return { placement: ring, digest: ofRing };
    const digest = `${ofRing} ${table === this.current ? this.id : idOf(table)}`;
    return { placement: this.overRing(ring, nodes, table, digest), digest };
  }

  private overRing(ring: Ring, nodes: readonly PlacedNode[], table: PlacementTable, digest: string): Placement {
    const placement = this.kept.get(digest) ?? new TablePlacement(ring, nodes, table);
    this.kept.set(digest, placement);
    return placement;
  }
}
