import { messageOf } from "../core/errors.ts";
import { type StoredPolicy, statementsOfPolicy } from "../core/policy/bucket-policy.ts";
import type { Statement } from "../core/policy/evaluate.ts";
import type { Services } from "../core/services.ts";
import type { Agreement } from "./agreement/agreement.ts";
import { type Buckets, POLICY_ROW } from "./buckets.ts";
import type { Listing } from "./directory/lists.ts";
import { SYSTEM_BUCKET } from "./file-version.ts";

/** A node that missed the change of a policy uses the former one for at most this time, if others respond. */
const TRUSTED_MS = 1_000;
const ASKED_MAX_COUNT = 1_000;
const BUCKET_MAX_CHARS = 255;

export interface BucketStatementsOptions extends Services {
  readonly buckets: Pick<Buckets, "statements">;
  readonly agreement: Pick<Agreement, "isReady" | "read">;
}

interface Asked {
  untilMs: number;
  pending?: Promise<void> | undefined;
  /** From another node, while the list of this one is not ready. */
  denials: readonly Statement[];
}

/** The statements of buckets. A node that was away or has a new disk serves current files, so it needs each current Deny. */
export class BucketStatements {
  private readonly options: BucketStatementsOptions;
  private readonly asked = new Map<string, Asked>();

  constructor(options: BucketStatementsOptions) {
    this.options = options;
  }

  /** False while this node may lack changes of settings. */
  areKnown(): boolean {
    return this.options.agreement.isReady;
  }

  statements(bucket: string): readonly Statement[] {
    const [own, denials] = [this.options.buckets.statements(bucket), this.asked.get(bucket)?.denials];
    return denials?.length ? [...denials, ...own] : own;
  }

  /** Returns a promise if the request must wait before it is decided. It never rejects. */
  refresh(bucket: string): Promise<void> | undefined {
    const { clock, log } = this.options;
    const asked = this.asked.get(bucket) ?? { untilMs: Number.NEGATIVE_INFINITY, denials: [] };
    if (asked.pending || clock.nowMs() < asked.untilMs || bucket.length > BUCKET_MAX_CHARS) return asked.pending;
    const remember = (denials: readonly Statement[]) => {
      this.asked.set(bucket, { denials, untilMs: clock.nowMs() + TRUSTED_MS });
    };
    asked.pending = this.fetchDenials(bucket).then(remember, (error: unknown) => {
      // CASK_STALE_READS and the quorum decide whether such a node answers.
      log.debug({ err: error }, `the policy of a bucket may be out of date: ${messageOf(error)}`);
      remember(asked.denials);
    });
    if (this.asked.size >= ASKED_MAX_COUNT) {
      for (const [name, { denials }] of this.asked) if (denials.length === 0) this.asked.delete(name);
    }
    this.asked.set(bucket, asked);
    return asked.pending;
  }

  /** Makes the list of this node current, or else asks another node. */
  private fetchDenials(bucket: string): Promise<readonly Statement[]> {
    const question = {
      kind: "file",
      bucket: SYSTEM_BUCKET,
      prefix: POLICY_ROW + bucket,
      delimiter: "",
      from: "",
      limit: 1,
    } as const;
    const resultOf = ({ files: [row] }: Listing) => {
      const settings = row?.details.metadata["settings"];
      return settings
        ? statementsOfPolicy(JSON.parse(settings) as StoredPolicy, bucket).filter(({ denies }) => denies)
        : [];
    };
    return this.options.agreement.read<readonly Statement[]>(() => [], {
      what: "the bucket",
      elsewhere: { question, resultOf },
    });
  }
}
