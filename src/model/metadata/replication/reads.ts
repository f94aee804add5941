import { CaskError, hasCode, messageOf } from "../../../core/errors.ts";
import type { Api, StaleReads } from "../object-version.ts";
import type { Listing } from "../store/lists.ts";
import type { KeyScope } from "../store/version-vectors.ts";
import type { Freshness, FreshnessOptions } from "./freshness.ts";
import { askPeers, type Question } from "./remote-reads.ts";
import type { Settling } from "./settling.ts";
import type { Sync } from "./sync-state.ts";

export interface ReadsOptions extends FreshnessOptions {
  readonly freshness: Freshness;
  readonly settling: Settling;
  readonly sync: Sync;
  readonly staleReads: () => StaleReads;
}

/** Reads the local metadata database. */
export type Query<T> = () => T | Promise<T>;

export interface ReadOptions<T> {
  /** The object keys that the result depends on. Their rows are settled before it is returned. */
  readonly scope?: KeyScope;
  /** What is read, for the message of DONT_KNOW: "the file". */
  readonly what?: string;
  /** Lets a peer answer while the local metadata is incomplete or behind. */
  readonly viaPeer?: { readonly question: Question; readonly resultOf: (answer: Listing) => T } | undefined;
  /** For what precedes every upload. See `Freshness.withoutDoubters`. */
  readonly acceptsDoubt?: boolean;
  /** Accepts a possibly stale, non-null result if CASK_STALE_READS allows that for the API. `mark` labels it. */
  readonly stale?: { readonly api?: Api; readonly mark?: (result: NonNullable<T>) => T } | undefined;
}

/** Strongly consistent reads: pass the read barrier, run the query, then settle the rows that it depends on. */
export class Reads {
  /** Answers that may have been out of date, and when the last one was given. */
  readonly stale = { count: 0, lastMs: Number.NEGATIVE_INFINITY };
  private readonly options: ReadsOptions;

  constructor(options: ReadsOptions) {
    this.options = options;
  }

  async read<T>(query: Query<T>, options: ReadOptions<T>): Promise<T> {
    const { freshness, settled, settling, sync } = this.options;
    const { viaPeer, what, scope } = options;
    const wasReady = sync.provides("barrierReads");
    let silent: Awaited<ReturnType<typeof freshness.readBarrier>> | undefined;
    if (wasReady || !viaPeer) silent = freshness.isCurrent ? [] : await freshness.readBarrier();
    // The read barrier may just have revealed that this node is far behind, or can't store changes.
    if (viaPeer && silent?.length !== 0 && (!wasReady || !sync.provides("barrierReads"))) {
      const answer = await this.askOrWait(viaPeer.question);
      if (answer) return viaPeer.resultOf(answer);
      silent = undefined;
    }
    silent ??= await freshness.readBarrier();
    if (silent.length === 0 && !options.acceptsDoubt && !freshness.isCurrent)
      silent = await freshness.withoutDoubters();
    if (silent.length === 0 && scope && settled.needsLongSearch(scope)) await settling.shortenSearch();
    const result = await query();
    if (silent.length > 0) {
      const why =
        what === undefined
          ? "the list may lack objects that only these nodes know"
          : `nodes that did not respond may know more about ${what}`;
      return this.uncertain(result, options, `${why}: ${silent.join(", ")}`);
    }
    const problem = await this.settle(scope);
    return problem === null ? result : this.uncertain(result, options, problem);
  }

  /** Falls back to waiting for the catch-up, because a node that has just started knows no live peer to ask. */
  private async askOrWait(question: Question): Promise<Listing | null> {
    const { exchange, freshness } = this.options;
    const ask = () => askPeers(this.options, question);
    return (await ask()) ?? exchange.incoming.afterLongAnswers(() => freshness.pull("all"), ask);
  }

  /** Settles the rows that were read, so that no later read returns older ones. Returns why that failed, or null. */
  private async settle(scope: KeyScope | undefined): Promise<string | null> {
    const { settled, settling, members, staleReads } = this.options;
    if (!members.isComplete && staleReads() === "never")
      return "this node has not compared its metadata with all peers";
    if (!scope || settled.has(scope)) return null;
    try {
      await settling.assertReachable("read");
      await settling.settle("read");
      return null;
    } catch (error) {
      if (!hasCode(error, "TOO_FEW_COPIES")) throw error;
      return `a write to this object is on too few nodes: ${messageOf(error)}`;
    }
  }

  private uncertain<T>(result: T, { stale, scope }: ReadOptions<T>, why: string): T {
    const { exchange, clock } = this.options;
    if (scope && "name" in scope && exchange.incoming.mayBeNewer(scope.bucket, scope.name)) {
      throw new CaskError("DONT_KNOW", "this node knows of a newer version, but can't write its metadata database");
    }
    if (!stale || !this.allowsStale(stale.api) || result === null || result === undefined) {
      throw new CaskError("DONT_KNOW", why);
    }
    this.stale.count++;
    this.stale.lastMs = clock.nowMs();
    return stale.mark ? stale.mark(result) : result;
  }

  private allowsStale(api: Api | undefined): boolean {
    const { staleReads, members, settling } = this.options;
    const mode = staleReads();
    if (mode !== "auto") return mode === "always";
    const takesUploadsInMinority = !members.needsMajority && members.isQuorumLow && settling.isReachable();
    return api === "cockatiel" && takesUploadsInMinority;
  }
}
