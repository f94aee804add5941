import type { Buckets } from "../buckets/buckets.ts";
import type { Expiry } from "../buckets/expiry.ts";
import { checkBucket } from "../core/bucket-name.ts";
import { CaskError } from "../core/errors.ts";
import type { Keyring } from "../encryption/keyring.ts";
import type { Api, FileVersion } from "../metadata/object-version.ts";
import type { Agreement } from "../metadata/replication/replicator.ts";
import type { Listing, ListOptions } from "../metadata/store/lists.ts";
import type { Directory } from "../metadata/store/metadata-store.ts";
import { inSteps } from "../metadata/store/steps.ts";
import type { Names } from "../metadata/store/version-vectors.ts";
import type { NamesAnswer, NamesQuery } from "../peer/metadata-protocol.ts";

export interface LookupOptions {
  readonly directory: Pick<Directory, "table" | "find" | "beginSlice">;
  readonly expiry: Expiry;
  readonly keyring: Keyring;
  readonly buckets: Pick<Buckets, "hasVersioning">;
  readonly agreement: Pick<Agreement, "read" | "isReady">;
}

export type ListQuery = Omit<ListOptions, "isExpired" | "inSteps">;

/** Says what names show. If the list of this node is incomplete or out of date, another node answers. */
export class Lookup {
  private readonly options: LookupOptions;

  private readonly hasHistory = (bucket: string) => this.options.buckets.hasVersioning(bucket);

  /** The node that has answered may lack the key. */
  private readonly firstOf = ({ files: [file] }: Listing) => (file ? this.options.keyring.reveal(file) : null);

  constructor(options: LookupOptions) {
    this.options = options;
  }

  /** Returns what a name shows on this node. */
  current(bucket: string, name: string): FileVersion | null {
    const { directory, expiry } = this.options;
    const found = directory.find(bucket, name);
    return found === null || expiry.isOver(found) ? null : this.shown(found);
  }

  /** With the hashes of its content, and the time at which the file expires now. */
  shown(file: FileVersion): FileVersion {
    return this.withExpiry(this.options.keyring.reveal(file));
  }

  withExpiry(file: FileVersion): FileVersion {
    const expiresMs = this.options.expiry.announced(file);
    return expiresMs === file.expiresMs ? file : { ...file, expiresMs };
  }

  /** Rejects with NOT_FOUND, or with DONT_KNOW if that is uncertain. `api`: the answer may be stale for it. */
  async find(bucket: string, name: string, api?: Api): Promise<FileVersion> {
    const found = await this.options.agreement.read(() => this.current(bucket, name), {
      names: this.names({ bucket, name }),
      what: "the file",
      elsewhere: { question: questionAbout(bucket, name), resultOf: this.firstOf },
      stale: api && { api, mark: markStale },
    });
    if (found) return found;
    throw noSuchFile(bucket);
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
    const { prefix = "", delimiter = "", from = "", limit } = query;
    const question = { kind, bucket, prefix, delimiter, from, limit };
    const elsewhere = { question, resultOf: (answer: Listing) => answer };
    return this.options.agreement.read(() => this.listHere(kind, bucket, query), {
      names: this.names({ bucket, prefix }),
      elsewhere,
    });
  }

  private async listHere(kind: "list" | "deleted", bucket: string, query: ListQuery): Promise<Listing> {
    const { directory, expiry } = this.options;
    const isExpired = (file: FileVersion) => expiry.isOver(file);
    const step = (rest: ListQuery) =>
      directory.table[kind === "list" ? kind : "listDeleted"](bucket, {
        ...rest,
        hasRule: expiry.hasRule(bucket),
        isExpired,
        inSteps: true,
      });
    const listing = await inSteps(directory, step, query);
    const files = await this.options.keyring.revealAll(listing.files);
    return { ...listing, files: kind === "deleted" ? files : files.map((file) => this.withExpiry(file)) };
  }

  /** The settings are read late, when the list is current. */
  private names(names: Names): Names {
    return Object.assign(names, { hasHistory: this.hasHistory });
  }

  /** Answers another node, without asking a third one. */
  async answer(asker: NamesQuery): Promise<NamesAnswer> {
    const { agreement } = this.options;
    const { kind, bucket, prefix } = asker;
    if (!agreement.isReady) throw new CaskError("DONT_KNOW", "the list of names of this node is not complete");
    if (kind !== "file") {
      const listing = await agreement.read(() => this.listHere(kind, bucket, asker), {
        names: this.names({ bucket, prefix }),
      });
      return answerOf(listing, asker);
    }
    const names = this.names({ bucket, name: prefix });
    const found = await agreement.read(() => this.current(bucket, prefix), { names, what: "the file" });
    return answerOf({ files: found ? [found] : [], folders: [], next: null, last: "" }, asker);
  }
}

function markStale(file: FileVersion): FileVersion {
  return { ...file, isStale: true };
}

/** Asks another node what a name shows. */
export function questionAbout(bucket: string, name: string) {
  return { kind: "file", bucket, prefix: name, delimiter: "", from: "", limit: 1 } as const;
}

/** For another node. Lists need no parts, of which a file may have thousands. */
export function answerOf(listing: Listing, { kind }: NamesQuery): NamesAnswer {
  const files = listing.files.map(({ state: _live, ...file }) => {
    const details = kind === "file" ? file.details : { ...file.details, parts: [] };
    return { ...file, details: JSON.stringify(details) };
  });
  return { ...listing, files };
}

export function noSuchFile(bucket: string): CaskError {
  return new CaskError("NOT_FOUND", `${bucket} has no file with this name`);
}
