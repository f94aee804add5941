import type { Vector } from "../protocol/replication-protocol.ts";
import type { MetadataStore } from "../store/metadata-store.ts";
import { marksIn } from "../store/version-vectors.ts";
import type { Members } from "./members.ts";

/** The changes of this node that it lacks, by the UUID of the peer that has shown them. */
type LostChanges = Readonly<Record<string, Vector>>;

/**
 * The doubt whether the local database is an old copy, as on a machine that was restored from a snapshot.
 *
 * It begins when a peer shows changes that originated here, but are missing here. A power cut that has only lost a
 * pending version looks the same, and only the rows tell the two apart. So the doubt lasts until this node has those
 * changes, or the peer has answered a fetch, or it has been removed. Meanwhile the database may lack writes that this
 * node has confirmed, and must not count toward the quorum of a read, here or on a peer.
 *
 * The doubt is stored, because the peer may be down by the time that this node restarts. Nobody else might raise it
 * again, and the node would then serve the objects and the access rights of the past.
 */
export class Doubt {
  private readonly metastore: MetadataStore;
  private readonly members: Members;
  private lost: LostChanges;

  constructor(metastore: MetadataStore, members: Members) {
    this.metastore = metastore;
    this.members = members;
    this.lost = metastore.table.recall<LostChanges>("doubt") ?? {};
  }

  /** Whether a voter has raised a doubt that still holds. */
  get isOpen(): boolean {
    return this.members.nodes.some(({ uuid }) => this.isRaisedBy(uuid));
  }

  isRaisedBy(uuid: string): boolean {
    const changes = this.lost[uuid];
    return changes !== undefined && !this.metastore.table.has(changes);
  }

  /** Looks at the version vector of a peer that has not answered a fetch yet. A retired series may be an own one. */
  examine(uuid: string, seen: Vector): void {
    const { owner, table } = this.metastore;
    const series = [...Object.keys(seen).filter((name) => name.startsWith(owner)), ...marksIn(seen)];
    const own = Object.fromEntries(series.map((name) => [name, seen[name] ?? 0]));
    if (series.length === 0 || this.isRaisedBy(uuid) || table.has(own)) return;
    this.store({ ...this.lost, [uuid]: own });
  }

  /** Must be called when an answer of the peer is stored. */
  end(uuid: string): void {
    const { [uuid]: ended, ...others } = this.lost;
    if (ended) this.store(others);
  }

  private store(lost: LostChanges): void {
    this.lost = lost;
    this.metastore.write("remember", "doubt", lost).catch(() => undefined); // the disk may be full
  }
}
