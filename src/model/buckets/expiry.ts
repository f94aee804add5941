import { withinLimit } from "../../core/async/request-limit.ts";
import { CaskError } from "../../core/errors.ts";
import { type Expiring, expiryOf, type ObjectVersion } from "../metadata/object-version.ts";
import type { ConditionalChange } from "../metadata/protocol/replication-protocol.ts";
import type { MetadataServices } from "../metadata/replication/replicator.ts";
import type { ClusterClock } from "../metadata/store/cluster-clock.ts";
import type { Condition } from "../metadata/store/decisions.ts";
import type { Buckets } from "./buckets.ts";
import { expiryByRules } from "./lifecycle-rules.ts";

const ENDED_BATCH_COUNT = 200;

/** How long one request may spend on expiring objects. Clients and proxies give up soon afterwards. */
const ENDING_MAX_MS = 20_000;

/** Computes when objects expire: at the time given with their upload, or by their bucket's present TTL. */
export class Expiry {
  private readonly buckets: Pick<Buckets, "rule" | "history">;
  private readonly clock: Pick<ClusterClock, "certainMs">;

  constructor(buckets: Pick<Buckets, "rule" | "history">, clock: Pick<ClusterClock, "certainMs">) {
    this.buckets = buckets;
    this.clock = clock;
  }

  hasRule(bucket: string): boolean {
    return this.buckets.rule(bucket).ttlSeconds !== null;
  }

  /** Returns null for an object that never expires. */
  of(object: Expiring & Pick<ObjectVersion, "bucket">): number | null {
    return expiryOf(object, this.buckets.rule(object.bucket));
  }

  /** Like `of`, but includes lifecycle rules. Under those, an object stays readable until the worker deletes it. */
  announced(object: ObjectVersion): number | null {
    const exactMs = this.of(object);
    const { lifecycle } = this.buckets.history(object.bucket);
    const due = lifecycle && expiryByRules(lifecycle.rules, object);
    return due ? Math.min(due.atMs, exactMs ?? due.atMs) : exactMs;
  }

  /** Whether the object has expired. This stays false as long as the time is uncertain. */
  isOver(object: Expiring & Pick<ObjectVersion, "bucket">): boolean {
    const atMs = this.of(object);
    return atMs !== null && atMs <= (this.clock.certainMs() ?? 0);
  }
}

export interface ExpiryDependencies extends Pick<MetadataServices, "metastore" | "replicator" | "clock"> {
  readonly buckets: Buckets;
}

/**
 * Deletes the expired objects that a longer TTL would make visible again. Rejects with DONT_KNOW if they are too many
 * for one request.
 */
export async function endExpired(
  { metastore, buckets, replicator, clock }: ExpiryDependencies,
  bucket: string,
  nextTtlSeconds: number | null,
): Promise<void> {
  const { ttlSeconds, coversLegacyObjects } = buckets.rule(bucket);
  const nowMs = metastore.clock.certainMs();
  if (ttlSeconds === null || nowMs === null || (nextTtlSeconds !== null && nextTtlSeconds <= ttlSeconds)) return;
  const rule = { untilMs: nowMs - 1_000 * ttlSeconds, coversLegacyObjects };
  do {
    const ids = metastore.table.expired(bucket, rule, ENDED_BATCH_COUNT);
    if (ids.length > 0) await withinLimit(clock, metastore.endObjects(ids));
    if (ids.length < ENDED_BATCH_COUNT) return;
    await replicator.write({ needs: "nothing", quorum: 1 }); // so that no node falls behind
  } while ((metastore.clock.certainMs() ?? nowMs) < nowMs + ENDING_MAX_MS);
  throw new CaskError("DONT_KNOW", `${bucket} keeps its ttl until its expired objects are deleted: try again later`);
}

/** Adds the bucket settings and the time that the writer thread needs to evaluate a conditional write. */
export function conditionOf(
  { bucket, name, expected, excludedEtags, id, markerId, ofVersion, recordIds, by }: ConditionalChange,
  { metastore, buckets }: Pick<ExpiryDependencies, "metastore" | "buckets">,
): Condition {
  const { ttlSeconds, coversLegacyObjects } = buckets.rule(bucket);
  const rule = { ttlSeconds, coversLegacyObjects };
  const expiredMs = metastore.clock.certainMs() ?? 0;
  const change = { bucket, name, expected, id: id ?? markerId ?? metastore.newId(), isDeletion: id === null };
  return {
    ...change,
    excludedEtags,
    ofVersion,
    recordIds,
    by,
    rule,
    expiredMs,
    isOfHistory: buckets.hasVersioning(bucket),
  };
}
