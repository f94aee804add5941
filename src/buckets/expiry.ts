import type { Clock } from "../core/async/clock.ts";
import { withinLimit } from "../core/async/request-limit.ts";
import { CaskError } from "../core/errors.ts";
import { expiryOf, type FileVersion } from "../metadata/object-version.ts";
import type { Agreement } from "../metadata/replication/replicator.ts";
import type { ClusterClock } from "../metadata/store/cluster-clock.ts";
import type { Condition } from "../metadata/store/decisions.ts";
import type { Directory } from "../metadata/store/metadata-store.ts";
import type { ConditionalChange } from "../peer/replication-protocol.ts";
import type { Buckets } from "./buckets.ts";
import { expiryByRules } from "./lifecycle-rules.ts";

const ENDED_BATCH_COUNT = 200;

/** A request ends files for this time. Clients and proxies give up soon afterwards. */
const ENDING_MAX_MS = 20_000;

/** Says when files expire: as their upload said, or by the rule that their bucket has now. */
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

  /** Returns null for a file that stays. */
  of(file: Pick<FileVersion, "bucket" | "expiresMs" | "details">): number | null {
    return expiryOf(file, this.buckets.rule(file.bucket));
  }

  /** Like `of`, with the lifecycle rules. Those hide nothing: a worker applies them. */
  announced(file: FileVersion): number | null {
    const [exactMs, { lifecycle }] = [this.of(file), this.buckets.history(file.bucket)];
    const due = lifecycle && expiryByRules(lifecycle.rules, file);
    return due ? Math.min(due.atMs, exactMs ?? due.atMs) : exactMs;
  }

  /** False as long as the time is uncertain. */
  isOver(file: Pick<FileVersion, "bucket" | "expiresMs" | "details">): boolean {
    const atMs = this.of(file);
    return atMs !== null && atMs <= (this.clock.certainMs() ?? 0);
  }
}

export interface EndingParts {
  readonly directory: Directory;
  readonly buckets: Buckets;
  readonly agreement: Pick<Agreement, "write">;
  readonly clock: Clock;
}

/**
 * Ends the expired files that would return if their bucket got this rule. Rejects with DONT_KNOW if they
 * are too many for one request.
 */
export async function endExpired(
  { directory, buckets, agreement, clock }: EndingParts,
  bucket: string,
  nextTtlSeconds: number | null,
): Promise<void> {
  const { ttlSeconds, isForAll } = buckets.rule(bucket);
  const nowMs = directory.clock.certainMs();
  if (ttlSeconds === null || nowMs === null || (nextTtlSeconds !== null && nextTtlSeconds <= ttlSeconds)) return;
  const rule = { untilMs: nowMs - 1_000 * ttlSeconds, isForAll };
  do {
    const ids = directory.table.expired(bucket, rule, ENDED_BATCH_COUNT);
    if (ids.length > 0) await withinLimit(clock, directory.endFiles(ids));
    if (ids.length < ENDED_BATCH_COUNT) return;
    await agreement.write({ needs: "nothing", quorum: 1 }); // so that no node falls behind
  } while ((directory.clock.certainMs() ?? nowMs) < nowMs + ENDING_MAX_MS);
  throw new CaskError("DONT_KNOW", `${bucket} keeps its ttl until its expired files are deleted: try again later`);
}

/** Adds to a change what its evaluation needs. */
export function conditionOf(
  { bucket, name, expected, id, markerId, ofVersion, by }: ConditionalChange,
  { directory, buckets }: Pick<EndingParts, "directory" | "buckets">,
): Condition {
  const { ttlSeconds, isForAll } = buckets.rule(bucket);
  const [rule, expiredMs] = [{ ttlSeconds, isForAll }, directory.clock.certainMs() ?? 0];
  const change = {
    bucket,
    name,
    expected,
    id: id ?? markerId ?? directory.newId(),
    isDeletion: id === null,
    ofVersion,
    by,
  };
  return { ...change, rule, expiredMs, isOfHistory: buckets.hasVersioning(bucket) };
}
