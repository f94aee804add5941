import { WAIT_MAX_MS } from "../../core/async/request-limit.ts";
import { CaskError, messageOf } from "../../core/errors.ts";
import type { Services } from "../../core/services.ts";
import type { Statement } from "../iam/policy/evaluate.ts";
import { COCKATIEL_BUCKET } from "../metadata/object-version.ts";
import { recordQuestion } from "../metadata/record-question.ts";
import type { Replicator } from "../metadata/replication/replicator.ts";
import type { Buckets } from "./buckets.ts";
import { haveSameAccess } from "./restrictions.ts";
import { type BucketSettings, DEFAULTS, ignoresPublicAcls, statementsInEffect } from "./settings.ts";
import { BESIDE_POLICY, POLICY, type SettingsRecord } from "./settings-records.ts";

/** A node that missed the change of a policy uses the former one for at most this time, if others respond. */
const TRUSTED_MS = 1_000;
const CACHED_MAX_COUNT = 1_000;
const BUCKET_MAX_CHARS = 255;
const READINGS_MAX_COUNT = 3;

export interface BucketStatementsOptions extends Services {
  readonly buckets: Pick<Buckets, "statements" | "settings" | "exists">;
  readonly replicator: Pick<Replicator, "provides" | "read" | "staleReads">;
}

/** What came of asking for a bucket's access settings. */
interface Outcome {
  /** `stale`: too few nodes responded, and CASK_STALE_READS accepts that. `failed`: it does not. */
  readonly result: "confirmed" | "stale" | "failed";
  /** The last settings that a peer has told. Null if this node has passed a read barrier since. */
  readonly ofPeer: { readonly statements: readonly Statement[]; readonly ignoresAcls: boolean } | null;
}

/** The latest outcome for a bucket. */
interface CacheEntry extends Outcome {
  /** Until then, new requests need not ask again. */
  readonly untilMs: number;
  /** The running question whose answer will replace this entry. */
  pending?: Promise<CacheEntry> | undefined;
}

/**
 * Supplies the statements of bucket policies for authorization, and keeps them fresh. A node whose metadata is behind
 * looks objects up at its peers, so it must also ask them for the policies that protect those objects.
 */
export class BucketStatements {
  private readonly options: BucketStatementsOptions;
  private readonly cache = new Map<string, CacheEntry>();

  constructor(options: BucketStatementsOptions) {
    this.options = options;
  }

  /** Whether the grants among `statements` may be relied on. A successful `refresh` ensures that for its request. */
  areKnown(bucket: string | null): boolean {
    return this.options.replicator.provides("localSettings") || (bucket !== null && this.isConfirmed(bucket));
  }

  private isConfirmed(bucket: string): boolean {
    const cached = this.cache.get(bucket);
    return cached?.result === "confirmed" && this.options.clock.nowMs() < cached.untilMs + WAIT_MAX_MS;
  }

  statements(bucket: string): readonly Statement[] {
    const { buckets, replicator } = this.options;
    const own = buckets.statements(bucket);
    const ofPeer = this.cache.get(bucket)?.ofPeer;
    if (!ofPeer) return own;
    if (this.isConfirmed(bucket) && !replicator.provides("localSettings")) return ofPeer.statements;
    // Either may be the newer one, so the restrictions of both apply.
    const denials = ofPeer.statements.filter(({ denies }) => denies);
    return [...denials, ...own.filter(({ objectAcl }) => !(objectAcl && ofPeer.ignoresAcls))];
  }

  /** Whether the bucket exists. Throws DONT_KNOW while this node may lack changes. */
  exists(bucket: string): boolean {
    const { buckets, replicator } = this.options;
    if (replicator.provides("localSettings")) return buckets.exists(bucket);
    throw new CaskError("DONT_KNOW", "this node does not know yet whether the bucket exists");
  }

  /**
   * Returns a promise if the request must wait for the current bucket policy before it is authorized.
   *
   * The promise rejects with DONT_KNOW if this node is partitioned. Its peers may be back a moment later, and the
   * request would then succeed under an outdated policy.
   */
  refresh(bucket: string): Promise<void> | undefined {
    if (bucket.length > BUCKET_MAX_CHARS) return undefined;
    const { clock, replicator } = this.options;
    const cached = this.cache.get(bucket) ?? { result: "failed", untilMs: Number.NEGATIVE_INFINITY, ofPeer: null };
    // A policy change does not wait for a node that is behind, so such a node asks again for each request.
    const isReusable = cached.result !== "failed" && replicator.provides("localSettings") && !cached.ofPeer;
    if (clock.nowMs() < cached.untilMs && isReusable) return undefined;
    return this.answerFor(bucket, cached).then((answer) => {
      if (answer.result !== "failed") return;
      throw new CaskError(
        "DONT_KNOW",
        "nodes that did not respond may know more about the bucket: /status/ names them",
      );
    });
  }

  /**
   * Concurrent requests share one question. But a peer may have answered the running one before this request began, and
   * the policy may have changed in between. So after an answer from a peer, the request waits for the next question.
   */
  private async answerFor(bucket: string, cached: CacheEntry): Promise<CacheEntry> {
    if (!cached.pending) return this.ask(bucket, cached);
    const answer = await cached.pending;
    if (answer.result !== "confirmed" || !answer.ofPeer) return answer;
    return answer.pending ?? this.ask(bucket, answer);
  }

  private ask(bucket: string, cached: CacheEntry): Promise<CacheEntry> {
    const { clock, log } = this.options;
    const remember = (outcome: Outcome) => {
      const answer = { ...outcome, untilMs: clock.nowMs() + TRUSTED_MS };
      this.cache.set(bucket, answer);
      return answer;
    };
    cached.pending = this.fetch(bucket, cached.ofPeer).then(remember, (error: unknown) => {
      log.debug({ err: error }, `the policy of a bucket may be out of date: ${messageOf(error)}`);
      return remember({ result: "failed", ofPeer: cached.ofPeer });
    });
    if (this.cache.size >= CACHED_MAX_COUNT) this.evictUnrestricted();
    this.cache.set(bucket, cached);
    return cached.pending;
  }

  /** Restrictions that a peer has reported must stay, because the local settings may lack them. */
  private evictUnrestricted(): void {
    for (const [bucket, { ofPeer, pending }] of this.cache) {
      const isRestricted = ofPeer?.ignoresAcls || ofPeer?.statements.some(({ denies }) => denies);
      if (!isRestricted && !pending) this.cache.delete(bucket);
    }
  }

  /**
   * Passes the read barrier, after which the local settings are enough, or else asks peers.
   *
   * Peers answer for one record at a time. During a change, that could pair a grant with the absence of the restriction
   * that came with it. So a reading counts only if it equals the local settings, or the reading before it.
   */
  private async fetch(bucket: string, former: Outcome["ofPeer"]): Promise<Outcome> {
    let previous = this.options.buckets.settings(bucket);
    for (let count = 0; count < READINGS_MAX_COUNT; count++) {
      const settings = await this.readSettings(bucket);
      if (settings === "local") return { result: "confirmed", ofPeer: null };
      if (settings === "stale") return { result: "stale", ofPeer: former };
      if (haveSameAccess(settings, previous)) {
        const ofPeer = { statements: statementsInEffect(settings, bucket), ignoresAcls: ignoresPublicAcls(settings) };
        return { result: "confirmed", ofPeer };
      }
      previous = settings;
    }
    throw new CaskError("DONT_KNOW", "the settings keep changing");
  }

  private async readSettings(bucket: string): Promise<BucketSettings | "local" | "stale"> {
    // The first read usually passes the barrier, and then no other is needed.
    const policy = await this.read(POLICY, bucket);
    if (typeof policy === "string") return policy;
    const others = await Promise.all(BESIDE_POLICY.map((kind) => this.read(kind, bucket)));
    return others.find((answer) => typeof answer === "string") ?? Object.assign({ ...DEFAULTS }, policy, ...others);
  }

  private read(kind: SettingsRecord, bucket: string) {
    const { replicator } = this.options;
    // For Cockatiel, a node goes on serving by the settings that it knew last, but a new disk has known none.
    const api = bucket === COCKATIEL_BUCKET ? "cockatiel" : "other";
    const mayBeStale = replicator.provides("completeCopy") || replicator.staleReads === "always";
    return replicator.read<Partial<BucketSettings> | "local" | "stale">(() => "local", {
      what: "the bucket",
      acceptsDoubt: true,
      viaPeer: recordQuestion(kind, bucket, (record) => record?.settings ?? {}),
      stale: mayBeStale ? { api, mark: () => "stale" } : undefined,
    });
  }
}
