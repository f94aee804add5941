import * as v from "valibot";
import { CaskError, messageOf } from "../core/errors.ts";
import type { Services } from "../core/services.ts";
import { statementsOfPolicy } from "../iam/policy/bucket-policy.ts";
import type { Statement } from "../iam/policy/evaluate.ts";
import { locationOf } from "../metadata/collection.ts";
import type { Replicator } from "../metadata/replication/replicator.ts";
import type { Listing } from "../metadata/store/lists.ts";
import { questionAbout } from "../peer/metadata-protocol.ts";
import type { Buckets } from "./buckets.ts";
import { type BucketSettings, DEFAULTS, ignoresPublicAcls } from "./settings.ts";
import { RESTRICTING, type SettingsRecord } from "./settings-records.ts";

/** A node that missed the change of a policy uses the former one for at most this time, if others respond. */
const TRUSTED_MS = 1_000;
const ASKED_MAX_COUNT = 1_000;
const BUCKET_MAX_CHARS = 255;

export interface BucketStatementsOptions extends Services {
  readonly buckets: Pick<Buckets, "statements" | "exists">;
  readonly replicator: Pick<Replicator, "provides" | "read" | "staleReads">;
}

interface Asked {
  untilMs: number;
  pending?: Promise<Asked> | undefined;
  hasFailed?: boolean;
  ofPeer: PeerRestrictions;
}

/** A bucket's restrictions according to a peer. Null if the local metadata is ready. */
type PeerRestrictions = { readonly denials: readonly Statement[]; readonly ignoresAcls: boolean } | null;

/** Keeps bucket policies fresh. A node that is behind serves objects via peers, so it needs their restrictions too. */
export class BucketStatements {
  private readonly options: BucketStatementsOptions;
  private readonly asked = new Map<string, Asked>();

  constructor(options: BucketStatementsOptions) {
    this.options = options;
  }

  /** False while this node may lack changes of settings. */
  areKnown(): boolean {
    return this.options.replicator.provides("localSettings");
  }

  statements(bucket: string): readonly Statement[] {
    const own = this.options.buckets.statements(bucket);
    const ofPeer = this.asked.get(bucket)?.ofPeer;
    if (!ofPeer) return own;
    return [...ofPeer.denials, ...own.filter(({ objectAcl }) => !(objectAcl && ofPeer.ignoresAcls))];
  }

  /** Whether the bucket exists. Throws DONT_KNOW while this node may lack changes. */
  exists(bucket: string): boolean {
    if (this.areKnown()) return this.options.buckets.exists(bucket);
    throw new CaskError("DONT_KNOW", "this node does not know yet whether the bucket exists");
  }

  /**
   * Returns a promise if the request must wait for the current bucket policy before it is authorized.
   *
   * The promise rejects with DONT_KNOW if this node is partitioned. Its peers may be back a moment later, and the
   * request would then succeed under an outdated policy. With `mayBeStale`, the request accepts a stale answer, so the
   * last known policy is enough.
   */
  refresh(bucket: string, mayBeStale = false): Promise<void> | undefined {
    if (bucket.length > BUCKET_MAX_CHARS) return undefined;
    const { clock, replicator } = this.options;
    const asked = this.asked.get(bucket) ?? { untilMs: Number.NEGATIVE_INFINITY, ofPeer: null };
    const isEnough = ({ hasFailed }: Asked) => !hasFailed || (mayBeStale && replicator.provides("completeCopy"));
    // No writer waits for a node that is behind, so such a node asks for each request.
    const isTrusted = asked.hasFailed || (replicator.provides("localSettings") && !asked.ofPeer);
    if (clock.nowMs() < asked.untilMs && isTrusted && isEnough(asked)) return undefined;
    return (asked.pending ?? this.ask(bucket, asked)).then((answer) => {
      if (isEnough(answer)) return;
      throw new CaskError(
        "DONT_KNOW",
        "nodes that did not respond may know more about the bucket: /status/ names them",
      );
    });
  }

  private ask(bucket: string, asked: Asked): Promise<Asked> {
    const { clock, log } = this.options;
    const remember = (ofPeer: PeerRestrictions, hasFailed = false) => {
      const answer = { ofPeer, hasFailed, untilMs: clock.nowMs() + TRUSTED_MS };
      this.asked.set(bucket, answer);
      return answer;
    };
    asked.pending = this.fetch(bucket, asked.ofPeer).then(remember, (error: unknown) => {
      log.debug({ err: error }, `the policy of a bucket may be out of date: ${messageOf(error)}`);
      return remember(asked.ofPeer, true);
    });
    if (this.asked.size >= ASKED_MAX_COUNT) {
      for (const [name, { ofPeer }] of this.asked)
        if (!ofPeer?.denials.length && !ofPeer?.ignoresAcls) this.asked.delete(name);
    }
    this.asked.set(bucket, asked);
    return asked.pending;
  }

  /** Passes the read barrier, after which the local settings are enough, or else asks a peer. */
  private async fetch(bucket: string, former: PeerRestrictions): Promise<PeerRestrictions> {
    const settings = { ...DEFAULTS };
    for (const kind of RESTRICTING) {
      const answer = await this.read(kind, bucket);
      if (answer === "local") return null;
      if (answer === "stale") return former;
      Object.assign(settings, answer);
    }
    const denials = statementsOfPolicy(settings, bucket).filter(({ denies }) => denies);
    return { denials, ignoresAcls: ignoresPublicAcls(settings) };
  }

  private read(kind: SettingsRecord, bucket: string) {
    const { replicator } = this.options;
    const resultOf = ({ files: [row] }: Listing) => (row ? v.parse(kind.schema, row.details.metadata).settings : {});
    return replicator.read<Partial<BucketSettings> | "local" | "stale">(() => "local", {
      what: "the bucket",
      viaPeer: { question: questionAbout(locationOf(kind, bucket)), resultOf },
      // A low quorum keeps a node serving by the settings that it knew last, but a new disk has known none.
      stale:
        replicator.provides("completeCopy") || replicator.staleReads === "always"
          ? { api: "s3", mark: () => "stale" }
          : undefined,
    });
  }
}
