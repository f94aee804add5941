import type { Expiry } from "../buckets/expiry.ts";
import { checkBucket } from "../core/bucket-name.ts";
import { CaskError } from "../core/errors.ts";
import { collection, corruptRecord, isCorrupt } from "../metadata/collection.ts";
import { type Api, isInternal, type ObjectVersion } from "../metadata/object-version.ts";
import { encodeListedObject } from "../metadata/store/codec.ts";
import type { Listing, ListOptions } from "../metadata/store/lists.ts";
import { inSteps } from "../metadata/store/steps.ts";
import type { KeyScope } from "../metadata/store/version-vectors.ts";
import { type MetadataAnswer, type MetadataQuery, questionAbout } from "../peer/metadata-protocol.ts";
import type { Uses } from "./services.ts";

export interface LookupOptions extends Uses<"metastore" | "keyring" | "buckets" | "replicator"> {
  readonly expiry: Expiry;
}

export type ListQuery = Omit<ListOptions, "isExpired" | "inSteps">;

/** Looks up and lists current versions. If the local metadata is incomplete or behind, a peer answers. */
export class Lookup {
  private readonly options: LookupOptions;

  private readonly hasHistory = (bucket: string) => this.options.buckets.hasVersioning(bucket);

  /** Decrypts the hashes in a peer's answer, because the peer may lack the encryption key. */
  private readonly firstOf = ({ files: [object] }: Listing) => (object ? this.options.keyring.reveal(object) : null);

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

  /** Rejects with NOT_FOUND, or DONT_KNOW if uncertain. With `api`, CASK_STALE_READS may allow a stale answer. */
  async find(bucket: string, name: string, api?: Api): Promise<ObjectVersion> {
    const found = await this.options.replicator.read(() => this.findUnguarded(bucket, name), {
      scope: this.scope({ bucket, name }),
      what: "the object",
      viaPeer: { question: questionAbout({ bucket, name }), resultOf: this.firstOf },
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

  /** `hasHistory` is a callback, so that the versioning setting is read after the read barrier. */
  private scope(scope: KeyScope): KeyScope {
    return Object.assign(scope, { hasHistory: this.hasHistory });
  }

  /** Answers a peer, without asking a third one. */
  async answer(asker: MetadataQuery, signal?: AbortSignal): Promise<MetadataAnswer> {
    const { replicator } = this.options;
    const { kind, bucket, prefix } = asker;
    if (!replicator.provides("barrierReads"))
      throw new CaskError("DONT_KNOW", "the metadata of this node is not complete");
    const scope = this.scope(kind === "file" ? { bucket, name: prefix } : { bucket, prefix });
    if (kind !== "file") {
      const listing = await replicator.read(() => this.listHere(kind, bucket, { ...asker, signal }), { scope });
      if (!listing.files.some((version) => this.options.buckets.deleted.ownerOf(version)))
        return answerOf(listing, asker);
      throw new CaskError("DONT_KNOW", "only a node with complete metadata can authorize access to a deleted bucket");
    }
    const found = await replicator.read(() => this.findUnguarded(bucket, prefix), { scope, what: "the object" });
    // The asker can't verify a record, least of all its absence.
    if (isInternal(asker) && isCorrupt(this.options.metastore.records.get(collection(prefix, {}))))
      throw corruptRecord(prefix);
    return answerOf({ files: found ? [found] : [], folders: [], next: null, last: "" }, asker);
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
