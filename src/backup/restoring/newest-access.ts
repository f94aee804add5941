import { haveSameAccess, strictest } from "../../buckets/restrictions.ts";
import { type BucketSettings, DEFAULTS } from "../../buckets/settings.ts";
import { ignoring } from "../../core/errors.ts";
import type { SealedKey } from "../../iam/iam-records.ts";
import { isVersion, type Saved, type SavedBucket, type SavedPolicy } from "../lines.ts";
import type { FoundSnapshot } from "../snapshots/find-snapshot.ts";
import { openState } from "../snapshots/list.ts";
import type { Target } from "../target.ts";
import { isSameKey } from "./comparison.ts";
import type { CurrentSettings } from "./current-settings.ts";

type StateName = Pick<FoundSnapshot<unknown>, "name" | "changesUntil">;

/**
 * Who had access in the newest state of a lost cluster.
 *
 * A recovery may need older states too, for objects that the newest one lacks. But a new cluster does not know what the
 * lost one had revoked: to it, a removed access key is merely missing. So an older state gets no grant that the newest
 * one lacks.
 */
export class NewestAccess {
  private readonly keys = new Map<string, SealedKey>();
  private readonly policies = new Map<string, SavedPolicy>();
  private readonly buckets = new Map<string, BucketSettings>();
  private readonly state: StateName;
  private hasVersions = false;

  private constructor({ name, changesUntil }: StateName) {
    this.state = { name, changesUntil };
  }

  /** Reads the last state of a snapshot. Returns undefined if that snapshot is damaged, so that older ones stay restorable. */
  static async read(target: Target, snapshot: string): Promise<NewestAccess | undefined> {
    const ignore = () => undefined;
    const query = { wanted: snapshot, atMs: Number.POSITIVE_INFINITY, onDamaged: ignore, onNote: ignore };
    const state = await openState(target, query).catch(ignoring("CORRUPT"));
    if (!state) return undefined;
    const access = new NewestAccess(state);
    for await (const line of state.lines) {
      // Settings precede all objects and blobs.
      if (access.add(line)) continue;
      access.hasVersions = isVersion(line);
      break;
    }
    return access;
  }

  private add(line: Saved): boolean {
    if (line.kind === "accessKey") this.keys.set(line.accessKey.name, line.accessKey);
    else if (line.kind === "policy") this.policies.set(line.accessPolicy.name, line);
    else if (line.kind === "bucket") this.buckets.set(line.bucket, { ...DEFAULTS, ...line.settings });
    else return false;
    return true;
  }

  /** Whether a restore has chosen this very state, or a later one of its snapshot. */
  isOf({ name, changesUntil = "" }: StateName): boolean {
    return name === this.state.name && changesUntil >= (this.state.changesUntil ?? "");
  }

  /** Whether every restore of this whole state creates a bucket. Access keys don't count, because they need an option. */
  get fillsCluster(): boolean {
    return this.hasVersions || [...this.buckets.values()].some(({ createdMs }) => createdMs !== null);
  }

  /** Whether this state and the cluster have the same bucket as an older state, and not just one of its name. */
  hasSettingsIn(cluster: CurrentSettings, { bucket, settings }: SavedBucket): boolean {
    const { createdMs = null } = settings;
    const isInBoth = [this.buckets.get(bucket), cluster.get(bucket)].every((each) => each?.createdMs === createdMs);
    return createdMs !== null && isInBoth;
  }

  hasKey(key: SealedKey): boolean {
    return isSameKey(key, this.keys.get(key.name));
  }

  policyNamed(name: string): SavedPolicy | undefined {
    return this.policies.get(name);
  }

  /**
   * Returns an older state's bucket with the restrictions of both states, or the argument if it has them. A bucket that was
   * deleted later may have been closed before that, so it gets no grant. Throws as `strictest` does.
   */
  restrict(saved: SavedBucket): SavedBucket {
    const older = { ...DEFAULTS, ...saved.settings };
    const access = strictest(saved.bucket, older, this.buckets.get(saved.bucket) ?? DEFAULTS);
    return haveSameAccess(access, older) ? saved : { ...saved, settings: { ...older, ...access } };
  }
}
