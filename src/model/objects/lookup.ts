import { checkBucket } from "../../core/bucket-name.ts";
import { CaskError } from "../../core/errors.ts";
import type { Expiry } from "../buckets/expiry.ts";
import { collection, corruptRecord, isCorrupt } from "../metadata/collection.ts";
import { type Api, isInternal, type ObjectVersion } from "../metadata/object-version.ts";
import { type MetadataAnswer, type MetadataQuery, questionAbout } from "../metadata/protocol/metadata-protocol.ts";
import { encodeListedObject } from "../metadata/store/format/codec.ts";
import type { Listing, ListOptions } from "../metadata/store/lists.ts";
import { inSteps } from "../metadata/store/steps.ts";
import type { KeyScope } from "../metadata/store/version-vectors.ts";
import type { Uses } from "./services.ts";

export interface LookupOptions extends Uses<"metastore" | "keyring" | "buckets" | "replicator"> {
  readonly expiry: Expiry;
}

export type ListQuery = Omit<ListOptions, "isExpired" | "inSteps">;

/** Looks up and lists current versions. If the local metadata is incomplete or behind, a peer answers. */
export class Lookup {
  private readonly options: LookupOptions;

  private readonly hasHistory = (bucket: string) => this.options.buckets.hasVersioning(bucket);

  /**
   * A peer answers a lookup with a listing of at most one object. Returns that object with its hashes decrypted,
   * because the peer may lack the encryption key.
   */
  private readonly objectInAnswer = ({ files: [object] }: Listing) =>
    object ? this.options.keyring.reveal(object) : null;

  constructor(options: LookupOptions) {
    this.options = options;
  }

  /** Returns the current version without a read barrier. It may be stale, unless the caller has just passed one. */
  findUnguarded(bucket: string, name: string): ObjectVersion | null {
    const { metastore, expiry } = this.options;
    const found = metastore.find(bucket, name);
    return found === null || expiry.isOver(found) ? null : this.forClient(found);
  }

  /** Adds the plaintext hashes and the effective expiry time. */
  forClient(object: ObjectVersion): ObjectVersion {
    return this.withExpiry(this.options.keyring.reveal(object));
  }

  withExpiry(object: ObjectVersion): ObjectVersion {
    const expiresMs = this.options.expiry.announced(object);
    return expiresMs === object.expiresMs ? object : { ...object, expiresMs };
  }

  /**
   * Returns the current version. Rejects with NOT_FOUND if there is none, or with DONT_KNOW if this node can't be sure.
   * If the caller names the `api` that it serves, CASK_STALE_READS may allow a stale answer instead of DONT_KNOW.
   */
  async find(bucket: string, name: string, api?: Api): Promise<ObjectVersion> {
    const found = await this.options.replicator.read(() => this.findUnguarded(bucket, name), {
      scope: this.scope({ bucket, name }),
      what: "the object",
      viaPeer: { question: questionAbout({ bucket, name }), resultOf: this.objectInAnswer },
      stale: api && { api, mark: markStale },
    });
    if (found) return found;
    throw noSuchObject(bucket);
  }

  /** Rejects with DONT_KNOW if objects may be missing: sync tools delete their copies of what a listing lacks. */
  list(bucket: string, query: ListQuery): Promise<Listing> {
    return this.listWith("list", bucket, query);
  }

  /** Lists objects that can be restored. */
  listDeleted(bucket: string, query: ListQuery): Promise<Listing> {
    return this.listWith("deleted", bucket, query);
  }

  private async listWith(kind: "list" | "deleted", bucket: string, query: ListQuery): Promise<Listing> {
    checkBucket(bucket);
    const { prefix = "", delimiter = "", from = "", limit } = query;
    const question = { kind, bucket, prefix, delimiter, from, limit };
    const viaPeer = { question, resultOf: (answer: Listing) => answer };
    const scope = this.scope({ bucket, prefix });
    return this.options.replicator.read(() => this.listHere(kind, bucket, query), { scope, viaPeer });
  }

  private async listHere(kind: "list" | "deleted", bucket: string, query: ListQuery): Promise<Listing> {
    const { metastore, expiry } = this.options;
    const isExpired = (object: ObjectVersion) => expiry.isOver(object);
    const method = kind === "list" ? kind : "listDeleted";
    const step = (rest: ListQuery) =>
      metastore.table[method](bucket, { ...rest, hasRule: expiry.hasRule(bucket), isExpired, inSteps: true });
    const listing = await inSteps(metastore, step, query);
    const files = await this.options.keyring.revealAll(listing.files);
    return { ...listing, files: kind === "deleted" ? files : files.map((object) => this.withExpiry(object)) };
  }

  /**
   * Adds a way to ask whether the bucket is versioned to the keys that a read covers. It is a callback, so that the
   * versioning setting is read after the read barrier.
   */
  private scope(scope: KeyScope): KeyScope {
    return Object.assign(scope, { hasHistory: this.hasHistory });
  }

  /** Answers a peer, without asking a third one. */
  async answer(query: MetadataQuery, signal?: AbortSignal): Promise<MetadataAnswer> {
    const { replicator } = this.options;
    const { kind, bucket, prefix } = query;
    if (!replicator.provides("barrierReads"))
      throw new CaskError("DONT_KNOW", "the metadata of this node is not complete");

    if (kind !== "file") {
      const scope = this.scope({ bucket, prefix });
      const listing = await replicator.read(() => this.listHere(kind, bucket, { ...query, signal }), { scope });
      const touchesDeletedBucket = listing.files.some((version) => this.options.buckets.deleted.ownerOf(version));
      if (touchesDeletedBucket) {
        throw new CaskError("DONT_KNOW", "only a node with complete metadata can authorize access to a deleted bucket");
      }
      return answerOf(listing, query);
    }

    // A query for a single object carries the object key in `prefix`.
    const name = prefix;
    const scope = this.scope({ bucket, name });
    const found = await replicator.read(() => this.findUnguarded(bucket, name), { scope, what: "the object" });
    // If the query is for one of cask's own records, check it for corruption here. The peer can't, and would take a
    // record that corruption has hidden for one that does not exist.
    if (isInternal({ bucket }) && isCorrupt(this.options.metastore.records.get(collection(name, {})))) {
      throw corruptRecord(name);
    }
    return answerOf({ files: found ? [found] : [], folders: [], next: null, last: "" }, query);
  }
}

function markStale(object: ObjectVersion): ObjectVersion {
  return { ...object, isStale: true };
}

/** Encodes a listing for a peer. Only single lookups include the parts, of which there may be thousands. */
export function answerOf(listing: Listing, { kind }: MetadataQuery): MetadataAnswer {
  const files = listing.files.map((object) => encodeListedObject(object, kind === "file"));
  return { ...listing, files };
}

export function noSuchObject(bucket: string): CaskError {
  return new CaskError("NOT_FOUND", `${bucket} has no object with this key`);
}
