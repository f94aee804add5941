import { strictest } from "../../buckets/restrictions.ts";
import { type BucketSettings, DEFAULTS } from "../../buckets/settings.ts";
import { ignoring } from "../../core/errors.ts";
import type { SealedKey } from "../../iam/iam-records.ts";
import type { Saved, SavedBucket } from "../lines.ts";
import { openState } from "../snapshots/list.ts";
import type { Target } from "../target.ts";
import { isSameKey } from "./comparison.ts";
import type { CurrentSettings } from "./current-settings.ts";

/**
 * Who had access in the newest state of a lost cluster.
 *
 * A recovery may need older states too, for objects that the newest one lacks. But a new cluster does not know what the
 * lost one had revoked: to it, a removed access key is merely missing. So an older state gets no grant that the newest
 * one lacks.
 */
export class NewestAccess {
  private readonly keys = new Map<string, SealedKey>();
  private readonly policies = new Set<string>();
  private readonly buckets = new Map<string, BucketSettings>();

  /** Reads the last state of a snapshot. Returns undefined if that snapshot is damaged, so that older ones stay restorable. */
  static async read(target: Target, snapshot: string): Promise<NewestAccess | undefined> {
    const ignore = () => undefined;
    const query = { wanted: snapshot, atMs: Number.POSITIVE_INFINITY, onDamaged: ignore, onNote: ignore };
    const state = await openState(target, query).catch(ignoring("CORRUPT"));
    if (!state) return undefined;
    const access = new NewestAccess();
    for await (const line of state.lines) {
      // Settings precede all objects and blobs.
      if (!access.add(line)) break;
    }
    return access;
  }

  private add(line: Saved): boolean {
    if (line.kind === "accessKey") this.keys.set(line.accessKey.name, line.accessKey);
    else if (line.kind === "policy") this.policies.add(line.accessPolicy.name);
    else if (line.kind === "bucket") this.buckets.set(line.bucket, { ...DEFAULTS, ...line.settings });
    else return false;
    return true;
  }

  /** Whether the cluster has one of this state's buckets or access keys, which shows that its recovery has begun. */
  isPartlyIn(cluster: CurrentSettings): boolean {
    const hasKey = [...this.keys.values()].some((key) => isSameKey(key, cluster.keys.get(key.name)));
    const hasBucket = [...this.buckets].some(
      ([name, { createdMs }]) => cluster.has(name) && cluster.get(name).createdMs === createdMs,
    );
    return hasKey || hasBucket;
  }

  hasKey(key: SealedKey): boolean {
    return isSameKey(key, this.keys.get(key.name));
  }

  hasPolicy(name: string): boolean {
    return this.policies.has(name);
  }

  /** Returns an older state's bucket with the restrictions of both states. Throws as `strictest` does. */
  restrict(saved: SavedBucket): SavedBucket {
    const newest = this.buckets.get(saved.bucket);
    if (!newest) return saved;
    const older = { ...DEFAULTS, ...saved.settings };
    return { ...saved, settings: { ...older, ...strictest(saved.bucket, older, newest) } };
  }
}
