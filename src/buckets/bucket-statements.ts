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
import { DEFAULTS } from "./settings.ts";
import { POLICY } from "./settings-records.ts";

/** A node that missed the change of a policy uses the former one for at most this time, if others respond. */
const TRUSTED_MS = 1_000;
const ASKED_MAX_COUNT = 1_000;
const BUCKET_MAX_CHARS = 255;

export interface BucketStatementsOptions extends Services {
  readonly buckets: Pick<Buckets, "statements">;
  readonly replicator: Pick<Replicator, "isComplete" | "isReady" | "read">;
}

interface Asked {
  untilMs: number;
  pending?: Promise<Asked> | undefined;
  hasFailed?: boolean;
  /** A peer's Deny statements, used while the local metadata is not ready. */
  denials: readonly Statement[];
}

/** Keeps bucket policies fresh. A node that is behind serves current objects via peers, so it needs each current Deny. */
export class BucketStatements {
  private readonly options: BucketStatementsOptions;
  private readonly asked = new Map<string, Asked>();

  constructor(options: BucketStatementsOptions) {
    this.options = options;
  }

  /** False while this node may lack changes of settings. */
  areKnown(): boolean {
    return this.options.replicator.isReady;
  }

  statements(bucket: string): readonly Statement[] {
    const [own, denials] = [this.options.buckets.statements(bucket), this.asked.get(bucket)?.denials];
    return denials?.length ? [...denials, ...own] : own;
  }

  /**
   * Returns a promise if the request must wait before it is decided. It rejects with DONT_KNOW if this node is cut off:
   * the others may be back a moment later, and the request would then succeed by a former policy.
   * `mayBeStale`: the request may get a stale answer, so the last known policy is enough.
   */
  refresh(bucket: string, mayBeStale = false): Promise<void> | undefined {
    if (bucket.length > BUCKET_MAX_CHARS) return undefined;
    const { clock, replicator } = this.options;
    const asked = this.asked.get(bucket) ?? { untilMs: Number.NEGATIVE_INFINITY, denials: [] };
    const isEnough = ({ hasFailed }: Asked) => !hasFailed || (mayBeStale && replicator.isComplete);
    if (clock.nowMs() < asked.untilMs && isEnough(asked)) return undefined;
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
    const remember = (denials: readonly Statement[], hasFailed = false) => {
      const answer = { denials, hasFailed, untilMs: clock.nowMs() + TRUSTED_MS };
      this.asked.set(bucket, answer);
      return answer;
    };
    asked.pending = this.fetchDenials(bucket, asked.denials).then(remember, (error: unknown) => {
      log.debug({ err: error }, `the policy of a bucket may be out of date: ${messageOf(error)}`);
      return remember(asked.denials, true);
    });
    if (this.asked.size >= ASKED_MAX_COUNT) {
      for (const [name, { denials }] of this.asked) if (denials.length === 0) this.asked.delete(name);
    }
    this.asked.set(bucket, asked);
    return asked.pending;
  }

  /** Passes the read barrier, after which the local policy is enough, or else returns a peer's Deny statements. */
  private fetchDenials(bucket: string, former: readonly Statement[]): Promise<readonly Statement[]> {
    const question = questionAbout(locationOf(POLICY, bucket));
    const resultOf = ({ files: [row] }: Listing) => {
      const stored = row && v.parse(POLICY.schema, row.details.metadata).settings;
      return statementsOfPolicy({ ...DEFAULTS, ...stored }, bucket).filter(({ denies }) => denies);
    };
    return this.options.replicator.read<readonly Statement[]>(() => [], {
      what: "the bucket",
      viaPeer: { question, resultOf },
      stale: { api: "s3", mark: () => former }, // a low quorum and CASK_STALE_READS=always keep the node serving
    });
  }
}
