import { LRUCache } from "lru-cache";
import type { Vector } from "../../metadata/protocol/replication-protocol.ts";
import type { ObjectEvent } from "../../metadata/store/events/event.ts";
import { isExpiryMarker } from "../../metadata/store/versions/imported.ts";
import type { Uses } from "../services.ts";

const PAGE_COUNT = 100;
const CURSORS_MAX_COUNT = 1_000;

/** A bucket during its import. */
interface Watched {
  readonly bucket: string;
  readonly claimId: string;
  /** The version vector before the first import. */
  readonly since: Vector;
  /** Whether the bucket has had lifecycle rules since then. */
  readonly hadLifecycle: boolean;
}

/**
 * Finds out whether clients have written or deleted objects in an imported bucket. An import itself causes no events.
 */
export class ClientEvents {
  private readonly options: Uses<"metastore">;
  /** For each claim, the position up to which all events were those of lifecycle rules. */
  private readonly cursors = new LRUCache<string, Vector>({ max: CURSORS_MAX_COUNT });

  constructor(options: Uses<"metastore">) {
    this.options = options;
  }

  /**
   * Call it after a read barrier.
   *
   * Without lifecycle rules, every event is a client's, also one that has been purged. With rules, only the events that
   * still have their rows can tell. Purged ones are then taken for expiries, because otherwise a move that lasts longer
   * than CASK_FILES_KEEP could never make its last run. A bucket that clients keep using always has rows of theirs.
   */
  async existIn({ bucket, claimId, since, hadLifecycle }: Watched): Promise<boolean> {
    const { metastore } = this.options;
    if (!hadLifecycle)
      return metastore.table.countEvents(bucket, since, 1) > 0 || metastore.table.hasPurgedEvents(bucket, since);

    const end = metastore.table.versionVector();
    const pacer = metastore.pacer();
    let cursor = this.cursors.get(claimId) ?? since;
    while (metastore.table.countEvents(bucket, cursor, 1, end) > 0) {
      const page = metastore.table.eventPage(bucket, cursor, end, PAGE_COUNT);
      if (page.events.some(isOfClient)) return true;
      cursor = page.cursor;
      this.cursors.set(claimId, cursor);
      if (!page.hasMore) break;
      await pacer.pause();
    }
    return false;
  }
}

function isOfClient(event: ObjectEvent): boolean {
  const isEnding = event.stamp === event.version.ending?.eventStamp;
  if (isEnding) return event.by !== undefined;
  return !isExpiryMarker(event.version);
}
