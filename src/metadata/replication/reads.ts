import { CaskError, hasCode, messageOf } from "../../core/errors.ts";
import type { Api, StaleReads } from "../object-version.ts";
import type { Listing } from "../store/lists.ts";
import type { KeyScope } from "../store/version-vectors.ts";
import type { Freshness, FreshnessOptions } from "./freshness.ts";
import type { Question, RemoteReads } from "./remote-reads.ts";
import type { Settling } from "./settling.ts";

export interface ReadsOptions extends FreshnessOptions {
  readonly freshness: Freshness;
  readonly settling: Settling;
  readonly elsewhere: Pick<RemoteReads, "ask">;
  readonly staleReads: () => StaleReads;
}

/** Reads the list of this node. */
export type Query<T> = () => T | Promise<T>;

export interface ReadOptions<T> {
  /** The result rests on the rows of these names, so they are settled before it counts. */
  readonly names?: KeyScope;
  /** What is read, for the message of DONT_KNOW: "the file". */
  readonly what?: string;
  /** Lets another node answer while the list of this one is not ready. */
  readonly elsewhere?: { readonly question: Question; readonly resultOf: (answer: Listing) => T } | undefined;
  /** If CASK_STALE_READS allows it for this API, an uncertain result other than null counts, after `mark`. */
  readonly stale?: { readonly api: Api; readonly mark?: (result: NonNullable<T>) => T } | undefined;
}

/** `Replicator.read`. */
export class Reads {
  /** Answers that may have been out of date, and when the last one was given. */
  readonly stale = { count: 0, lastMs: Number.NEGATIVE_INFINITY };
  private readonly options: ReadsOptions;

  constructor(options: ReadsOptions) {
    this.options = options;
  }

  /** False while the list is incomplete, or this node knows of changes that it has not stored. */
  get isReady(): boolean {
    return this.options.members.isComplete && !this.options.exchange.incoming.mayBeNewer();
  }

  async read<T>(query: Query<T>, options: ReadOptions<T>): Promise<T> {
    const { freshness, settled, settling } = this.options;
    const { elsewhere, what, names } = options;
    const wasReady = this.isReady;
    let silent = !wasReady && elsewhere ? undefined : freshness.isCurrent ? [] : await freshness.readBarrier();
    // It may have just learned that it lacks many changes, or can't store them.
    if (elsewhere && silent?.length !== 0 && (!wasReady || !this.isReady)) {
      const answer = await this.askOrWait(elsewhere.question);
      if (answer) return elsewhere.resultOf(answer);
      silent = undefined;
    }
    silent ??= await freshness.readBarrier();
    if (silent.length === 0 && names && settled.needsLongSearch(names)) await settling.shortenSearch();
    const result = await query();
    if (silent.length > 0) {
      const why =
        what === undefined
          ? "the list may lack files that only these nodes know"
          : `nodes that did not respond may know more about ${what}`;
      return this.uncertain(result, options, `${why}: ${silent.join(", ")}`);
    }
    const problem = await this.settle(names);
    return problem === null ? result : this.uncertain(result, options, problem);
  }

  /** Right after its start, a node knows no live ones that could answer for it. */
  private async askOrWait(question: Question): Promise<Listing | null> {
    const { elsewhere, exchange, freshness } = this.options;
    const ask = () => elsewhere.ask(question);
    return (await ask()) ?? exchange.incoming.afterLongAnswers(() => freshness.pull("all"), ask);
  }

  /** Otherwise a later read through another node could show what was there before. Returns why that fails, or null. */
  private async settle(names: KeyScope | undefined): Promise<string | null> {
    const { settled, settling, members, staleReads } = this.options;
    if (!members.isComplete && staleReads() === "never") return "this node has not compared its names with all others";
    if (!names || settled.has(names)) return null;
    try {
      await settling.assertReachable("read");
      await settling.settle("read");
      return null;
    } catch (error) {
      if (!hasCode(error, "TOO_FEW_COPIES")) throw error;
      return `a change of this name is on too few nodes: ${messageOf(error)}`;
    }
  }

  private uncertain<T>(result: T, { stale, names }: ReadOptions<T>, why: string): T {
    const { staleReads, members, settling, exchange, clock } = this.options;
    if (names && "name" in names && exchange.incoming.mayBeNewer(names.bucket, names.name)) {
      throw new CaskError("DONT_KNOW", "this node knows of a newer version, but can't write its list of names");
    }
    const mode = staleReads();
    // With a majority quorum, S3 never gets a stale answer, not even just after the others became reachable again.
    const takesUploads = members.isQuorumLow && settling.isReachable();
    const isAllowed = mode === "always" || (mode === "auto" && (stale?.api === "other" || takesUploads));
    if (!stale || !isAllowed || result === null || result === undefined) throw new CaskError("DONT_KNOW", why);
    this.stale.count++;
    this.stale.lastMs = clock.nowMs();
    return stale.mark ? stale.mark(result) : result;
  }
}
