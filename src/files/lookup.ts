import { setImmediate as turn } from "node:timers/promises";
import { CaskError, hasCode } from "../core/errors.ts";
import type { NamesAnswer, NamesQuery } from "../peer/names-protocol.ts";
import type { Directory } from "./directory/directory.ts";
import type { Listing, ListOptions } from "./directory/shown-names.ts";
import type { Expiry } from "./expiry.ts";
import type { FileVersion } from "./file-version.ts";
import { checkBucket } from "./names.ts";
import { answerOf, type NamesElsewhere } from "./replication/names-elsewhere.ts";
import type { Asker, Replication } from "./replication/replication.ts";

export interface LookupOptions {
  readonly directory: Pick<Directory, "table" | "find">;
  readonly expiry: Expiry;
  readonly replication: Pick<Replication, "ready" | "afterLongAnswers" | "catchUp" | "isCurrent" | "mayBeNewer">;
  readonly elsewhere: Pick<NamesElsewhere, "ask">;
}

export type ListQuery = Omit<ListOptions, "isExpired" | "inSteps">;

/** Says what names show. If the list of this node is incomplete or out of date, another node answers. */
export class Lookup {
  private readonly options: LookupOptions;

  constructor(options: LookupOptions) {
    this.options = options;
  }

  /** Returns what a name shows on this node. */
  current(bucket: string, name: string): FileVersion | null {
    const { directory, expiry } = this.options;
    const found = directory.find(bucket, name);
    return found === null || expiry.isOver(found) ? null : this.shown(found);
  }

  /** With the time at which the file expires now. */
  shown(file: FileVersion): FileVersion {
    const expiresMs = this.options.expiry.of(file);
    return expiresMs === file.expiresMs ? file : { ...file, expiresMs };
  }

  /** Rejects with NOT_FOUND, or with DONT_KNOW if that is uncertain. */
  async find(bucket: string, name: string): Promise<FileVersion> {
    const { replication } = this.options;
    await replication.ready();
    if (replication.isCurrent) return this.findHere(bucket, name);
    const answer = await this.askOrWait(() => this.findElsewhere(bucket, name));
    if (answer?.files[0]) return answer.files[0];
    if (answer) throw noSuchFile(bucket);
    if (!replication.mayBeNewer(bucket, name)) return this.findHere(bucket, name);
    throw new CaskError("DONT_KNOW", "this node knows of a newer version, but can't write its list of names");
  }

  /** Nodes of version 0.1 can't answer for this one, and right after its start it knows no live ones. */
  private async askOrWait(ask: () => Promise<Listing | null>): Promise<Listing | null> {
    return (await ask()) ?? this.options.replication.afterLongAnswers(ask);
  }

  /** Resolves with null if no node can answer. */
  findElsewhere(bucket: string, name: string): Promise<Listing | null> {
    return this.options.elsewhere.ask({ kind: "file", bucket, prefix: name, delimiter: "", from: "", limit: 1 });
  }

  private async findHere(bucket: string, name: string, asker?: Asker): Promise<FileVersion> {
    const found = this.current(bucket, name);
    if (found) return found;
    const silent = await this.options.replication.catchUp(asker);
    const foundNow = this.current(bucket, name);
    if (foundNow) return foundNow;
    if (silent.length === 0) throw noSuchFile(bucket);
    throw new CaskError(
      "DONT_KNOW",
      `this node does not know the file, but nodes that did not respond may: ${silent.join(", ")}`,
    );
  }

  /** Rejects with DONT_KNOW if files may be missing: programs delete copies of what a list does not show. */
  list(bucket: string, query: ListQuery): Promise<Listing> {
    return this.listWith("list", bucket, query);
  }

  /** Lists files that can be restored. */
  listDeleted(bucket: string, query: ListQuery): Promise<Listing> {
    return this.listWith("deleted", bucket, query);
  }

  private async listWith(kind: "list" | "deleted", bucket: string, query: ListQuery): Promise<Listing> {
    checkBucket(bucket);
    const { replication, elsewhere } = this.options;
    try {
      const listing = replication.isCurrent && (await this.listHere(kind, bucket, query));
      if (listing && replication.isCurrent) return listing;
    } catch (error) {
      if (replication.isCurrent) throw error; // otherwise it has just learned that it lacks many changes
    }
    await replication.ready(); // a new node learns here who can answer, and that it lacks many names
    const { prefix = "", delimiter = "", from = "", limit } = query;
    const answer = await this.askOrWait(() => elsewhere.ask({ kind, bucket, prefix, delimiter, from, limit }));
    return answer ?? this.listHere(kind, bucket, query);
  }

  private async listHere(kind: "list" | "deleted", bucket: string, query: ListQuery, asker?: Asker): Promise<Listing> {
    const { directory, expiry } = this.options;
    await this.prepareLists(asker);
    const isExpired = (file: FileVersion) => expiry.isOver(file);
    const step = (rest: ListQuery) =>
      directory.table[kind === "list" ? kind : "listDeleted"](bucket, {
        ...rest,
        hasRule: expiry.hasRule(bucket),
        isExpired,
        inSteps: true,
      });
    let listing = step(query);
    while (listing.next !== null && countOf(listing) < query.limit) {
      await turn();
      const { files, folders, next, last } = step({
        ...query,
        from: listing.next,
        limit: query.limit - countOf(listing),
      });
      listing = {
        files: [...listing.files, ...files],
        folders: [...listing.folders, ...folders],
        next,
        last: last || listing.last,
      };
    }
    return kind === "deleted" ? listing : { ...listing, files: listing.files.map((file) => this.shown(file)) };
  }

  /** Resolves when this node knows all names, so that lists are complete. Rejects with DONT_KNOW. */
  async prepareLists(asker?: Asker): Promise<void> {
    const silent = await this.options.replication.catchUp(asker);
    if (silent.length === 0) return;
    throw new CaskError("DONT_KNOW", `the list may lack files that only these nodes know: ${silent.join(", ")}`);
  }

  /** Answers another node, without asking a third one. */
  async answer(query: NamesQuery): Promise<NamesAnswer> {
    const { replication } = this.options;
    await replication.ready();
    if (!replication.isCurrent) throw new CaskError("DONT_KNOW", "the list of names of this node is not complete");
    const { kind, bucket, prefix } = query;
    if (kind !== "file") return answerOf(await this.listHere(kind, bucket, query, query), query);
    const found = await this.findHere(bucket, prefix, query).catch((error: unknown) => {
      if (hasCode(error, "NOT_FOUND")) return null;
      throw error;
    });
    return answerOf({ files: found ? [found] : [], folders: [], next: null, last: "" }, query);
  }
}

function countOf({ files, folders }: Listing): number {
  return files.length + folders.length;
}

export function noSuchFile(bucket: string): CaskError {
  return new CaskError("NOT_FOUND", `${bucket} has no file with this name`);
}
