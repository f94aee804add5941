import type { ClusterView } from "../../cluster/cluster-view.ts";
import { CaskError } from "../../core/errors.ts";
import type { ConditionalChange } from "../../peer/directory-protocol.ts";
import type { ConditionalChanges } from "./conditional-changes.ts";
import { majorityOf } from "./members.ts";
import { fetchEarlierChanges } from "./overtaken.ts";
import { type Query, type ReadOptions, Reads, type ReadsOptions } from "./reads.ts";
import type { Replication } from "./replication.ts";

export interface AgreementOptions extends ReadsOptions {
  readonly replication: Replication;
  readonly conditional: Pick<ConditionalChanges, "make">;
  readonly view: () => ClusterView;
}

/** What this node knows about its list. None of it sends a request. */
export type ListStatus = Pick<Replication, "isComplete" | "isCurrent" | "mayBeNewer" | "isLate" | "missingChanges">;

/** What must happen before a change is stored. */
export interface Preparation {
  /**
   * - `current`: the list has every acknowledged change. Otherwise the change is refused with DONT_KNOW.
   * - `fetched`: the list has the changes of the nodes that respond. The change is never refused for that.
   * - `ready`: the node is not fetching many names, and knows the time if its quorum is a majority. Enough for
   *   a name that no earlier change can have. Usually needs no request.
   * - `asked`: both `ready` and `fetched`.
   * - `nothing`: for changes that must not wait for other nodes.
   */
  readonly needs: "current" | "fetched" | "ready" | "asked" | "nothing";
  /** Runs while other nodes are asked, such as storing the bytes of an upload. */
  readonly meanwhile?: () => Promise<void>;
}

/** What a change may rely on. */
export interface Known {
  /** Nodes that may have acknowledged changes which this one lacks. */
  readonly silent: readonly string[];
  /** A member is away, and may be the only one that has a change which failed. */
  readonly isAnyAway: boolean;
}

export interface Write extends Preparation {
  /** Stores the rows on this node. */
  readonly store?: (known: Known) => Promise<unknown>;
  /**
   * Called if nodes were silent before `store`, when this node has the changes of those that confirmed it. One
   * of these may have won, because a clock was wrong. Resolves with true if it has stored more rows.
   * `isCertain`: false with a low quorum, where two changes may have no node in common.
   */
  readonly review?: (isCertain: boolean) => Promise<boolean>;
  /** Default: CASK_WRITE_QUORUM. `majority`: also more than half of the members. */
  readonly quorum?: 1 | "majority" | undefined;
}

export interface Decision extends Preparation {
  /** Returns the change, whose upload must be stored on this node by then. */
  readonly change: (known: Known) => Promise<Omit<ConditionalChange, "from">>;
}

/**
 * For an answer that rests on a row, such as "it exists already". The request that stored the row may have
 * failed, so the row may be on too few nodes.
 */
export const NO_CHANGE: Write = { needs: "nothing" };

/** The three verbs by which requests use the list of names. Only they decide which nodes are asked. */
export class Agreement {
  readonly status: ListStatus;
  private readonly options: AgreementOptions;
  private readonly reads: Reads;

  constructor(options: AgreementOptions) {
    this.options = options;
    this.status = options.replication;
    this.reads = new Reads(options);
  }

  /** Runs a query on a list that has every acknowledged change. Rejects with DONT_KNOW. */
  read<T>(query: Query<T>, options: ReadOptions<T> = {}): Promise<T> {
    return this.reads.read(query, options);
  }

  /**
   * Resolves with the number of nodes that have the change, when these are enough. Rejects with
   * TOO_FEW_COPIES or DONT_KNOW; the change may then take effect later.
   */
  async write({ store, review, quorum, ...preparation }: Write): Promise<number> {
    const known = await this.prepare(preparation);
    await store?.(known);
    const { copies, confirmed } = await this.replicate(quorum);
    if (known.silent.length === 0 || !review) return copies;
    const isCertain = await fetchEarlierChanges(this.options, confirmed);
    return (await review(isCertain)) ? (await this.replicate(quorum)).copies : copies;
  }

  /** Like `write`, but only if the name shows what is expected. Rejects with PRECONDITION_FAILED otherwise. */
  async decide({ change, ...preparation }: Decision): Promise<number> {
    return this.options.conditional.make(await change(await this.prepare(preparation)));
  }

  private async prepare({ needs, meanwhile }: Preparation): Promise<Known> {
    const { replication } = this.options;
    if (needs === "current") await this.read(() => undefined);
    if (needs === "ready" || needs === "asked") await replication.readyForChanges();
    const asking = needs === "fetched" || needs === "asked" ? replication.catchUp() : [];
    const [silent] = await Promise.all([asking, meanwhile?.()]);
    return {
      silent,
      get isAnyAway() {
        return replication.isAnyAway;
      },
    };
  }

  private async replicate(quorum: Write["quorum"]) {
    const { replication, view } = this.options;
    const count = quorum === "majority" ? Math.max(view().writeQuorum, majorityOf(view().nodes)) : quorum;
    const spread = await replication.spread(count);
    const { copies, needed, failures } = spread;
    if (copies >= needed) return spread;
    throw new CaskError(
      "TOO_FEW_COPIES",
      `${copies} nodes noted the change, ${needed} are needed (CASK_WRITE_QUORUM): ${failures.join("; ") || "the others are down"}`,
    );
  }
}
