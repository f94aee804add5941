import { CaskError } from "../../core/errors.ts";
import type { Listing } from "../directory/shown-names.ts";
import type { NamesElsewhere, Question } from "./names-elsewhere.ts";
import type { Asker, Replication } from "./replication.ts";

export interface ReadsOptions {
  readonly replication: Pick<Replication, "ready" | "afterLongAnswers" | "catchUp" | "isCurrent" | "mayBeNewer">;
  readonly elsewhere: Pick<NamesElsewhere, "ask">;
}

/** Reads the list of this node. May be called twice. */
export type Query<T> = () => T | Promise<T>;

export interface ReadOptions<T> {
  /**
   * When a result may lack acknowledged changes. By default, never.
   *
   * - `if-found`: a result other than null counts at once. Null needs all acknowledged changes.
   * - `if-silent`: the result has the changes of those that respond.
   * - `always`: this node asks only if it knows that it lacks a change. For blobs, which don't wait for names.
   */
  readonly stale?: "if-found" | "if-silent" | "always";
  /** What is read, for the message of DONT_KNOW: "the file". */
  readonly what?: string;
  /** Lets another node answer while the list of this one is incomplete or out of date. */
  readonly elsewhere?: { readonly question: Question; readonly resultOf: (answer: Listing) => T };
  /** The node for which this one answers. */
  readonly asker?: Asker;
}

/** `Agreement.read`. */
export class Reads {
  private readonly options: ReadsOptions;

  constructor(options: ReadsOptions) {
    this.options = options;
  }

  async read<T>(query: Query<T>, options: ReadOptions<T>): Promise<T> {
    const { replication } = this.options;
    const { stale, elsewhere, asker } = options;
    const here = () => this.readHere(query, options);
    if (stale === "if-found" || asker) await replication.ready();
    if (asker && !replication.isCurrent) {
      throw new CaskError("DONT_KNOW", "the list of names of this node is not complete");
    }
    if (!elsewhere || asker) return here();
    const { question, resultOf } = elsewhere;
    if (question.kind !== "file") return this.readList(here, elsewhere);
    const mayBeNewer = () => replication.mayBeNewer(question.bucket, question.prefix);
    if (stale === "always" ? !mayBeNewer() : replication.isCurrent) return here();
    const answer = await (stale === "always" ? this.options.elsewhere.ask(question) : this.askOrWait(question));
    if (answer) return resultOf(answer);
    if (stale === "always" || !mayBeNewer()) return here();
    throw new CaskError("DONT_KNOW", "this node knows of a newer version, but can't write its list of names");
  }

  private async readList<T>(here: () => Promise<T>, { question, resultOf }: Elsewhere<T>): Promise<T> {
    const { replication } = this.options;
    try {
      const result = replication.isCurrent ? await here() : undefined;
      if (result !== undefined && replication.isCurrent) return result;
    } catch (error) {
      if (replication.isCurrent) throw error; // otherwise it has just learned that it lacks many changes
    }
    await replication.ready(); // a new node learns here who can answer, and that it lacks many names
    const answer = await this.askOrWait(question);
    return answer ? resultOf(answer) : here();
  }

  /** Nodes of version 0.1 can't answer for this one, and right after its start it knows no live ones. */
  private async askOrWait(question: Question): Promise<Listing | null> {
    const ask = () => this.options.elsewhere.ask(question);
    return (await ask()) ?? this.options.replication.afterLongAnswers(ask);
  }

  private async readHere<T>(query: Query<T>, { stale, what, asker }: ReadOptions<T>): Promise<T> {
    if (stale === "always") return query();
    const early = stale === "if-found" ? await query() : null;
    if (early !== null) return early;
    const silent = await this.options.replication.catchUp(asker);
    if (silent.length === 0 || stale === "if-silent") return query();
    const found = stale === "if-found" ? await query() : null;
    if (found !== null) return found;
    const why =
      what === undefined
        ? "the list may lack files that only these nodes know"
        : `this node does not know ${what}, but nodes that did not respond may`;
    throw new CaskError("DONT_KNOW", `${why}: ${silent.join(", ")}`);
  }
}

type Elsewhere<T> = NonNullable<ReadOptions<T>["elsewhere"]>;
