import { checkBucket } from "../../core/bucket-name.ts";
import { CaskError } from "../../core/errors.ts";
import { asTransfer } from "../../core/memory/transfers.ts";
import type { Get } from "../../dht/blobs/get.ts";
import { closing, type Opened } from "../../dht/replica/opened.ts";
import { BucketRequests } from "../buckets/bucket-requests.ts";
import type { Buckets } from "../buckets/buckets.ts";
import { Expiry } from "../buckets/expiry.ts";
import type { Cipher } from "../encryption/cipher.ts";
import { asStored, hasCustomerKey } from "../encryption/hashes.ts";
import { KeySelector } from "../encryption/key-selector.ts";
import { Keyring } from "../encryption/keyring.ts";
import { checkObjectKey } from "../metadata/object-key.ts";
import type { Api, DeleteMarker, ObjectAttributes, ObjectVersion } from "../metadata/object-version.ts";
import type { Vector } from "../metadata/protocol/replication-protocol.ts";
import { type Known, NO_CHANGE, type Replicator } from "../metadata/replication/replicator.ts";
import type { BackupItem, BackupQuery } from "../metadata/store/backup-listing.ts";
import { fencedOff } from "../metadata/store/bucket-fence.ts";
import type { Listing } from "../metadata/store/lists.ts";
import { allPages } from "../metadata/store/steps.ts";
import { ChangeFeed } from "../notifications/change-feed.ts";
import { EventReader } from "../notifications/reader.ts";
import { changeAttributes } from "./attribute-changes.ts";
import { type Expected, observe } from "./conditional-writes.ts";
import type { EncryptionOptions, ObjectBody } from "./encrypted-upload.ts";
import { Backups } from "./gc/backups.ts";
import { PlacePurges } from "./gc/place-purges.ts";
import { ImportedBuckets } from "./imports/imported-buckets.ts";
import { ImportedVersions } from "./imports/imported-versions.ts";
import { ImportLedger } from "./imports/ledger.ts";
import { type ListQuery, Lookup } from "./lookup.ts";
import { type ContentObserver, copyOf, type NewObject } from "./new-object.ts";
import { ObjectContent } from "./object-content.ts";
import { Reencryption } from "./reencrypt.ts";
import type { Uses } from "./services.ts";
import { Bans } from "./standalone/bans.ts";
import { type StoredObject, Uploads, type UploadsOptions } from "./uploads.ts";
import { History } from "./versions/history.ts";
import { LostData } from "./versions/lost-data.ts";
import type { Sidecars } from "./versions/sidecars.ts";

export interface ObjectsOptions
  extends Uses<"metastore" | "buckets" | "replicator" | "view" | "clock" | "random" | "keepMs" | "onRemoval"> {
  readonly put: UploadsOptions["put"];
  readonly get: Pick<Get, "getCached" | "open" | "openRange" | "size">;
  /** CASK_ENCRYPTION_KEYS and CASK_ENCRYPT_ALL. */
  readonly encryptionKeys?: readonly string[] | undefined;
  readonly encryptsAll?: boolean | undefined;
  readonly sidecars?: Pick<Sidecars, "add" | "remove">;
}

type CopyOptions = EncryptionOptions & {
  readonly signal: AbortSignal;
  readonly observer?: ContentObserver | undefined;
};

interface Deletion extends Pick<ObjectVersion, "bucket" | "name">, Pick<NewObject, "expected"> {
  readonly marksAbsent: boolean;
  /** The name of the access key, for the event. */
  readonly by?: string | undefined;
}

/** What the APIs may ask about the state of the local metadata. */
export type MetadataStatus = Pick<Replicator, "provides" | "awaitSettings" | "missingChanges">;

/** Stores, finds, lists and deletes objects. Their data is in blobs, and their metadata in the `MetadataStore`. */
export class Objects {
  readonly metadataStatus: MetadataStatus;
  /** What this node knows about buckets. Requests about them use `bucketRequests`. */
  readonly buckets: Buckets;
  readonly bucketRequests: BucketRequests;
  readonly bans: Bans;
  readonly placePurges: PlacePurges;
  readonly backups: Backups;
  readonly history: History;
  readonly importLedger: ImportLedger;
  readonly importedBuckets: ImportedBuckets;
  readonly importedVersions: ImportedVersions;
  readonly uploads: Uploads;
  readonly lookup: Lookup;
  readonly reencryption: Reencryption;
  readonly lostData: LostData;
  readonly events: EventReader;
  readonly feed: ChangeFeed;
  readonly keyring: Keyring;
  readonly keySelector: KeySelector;
  private readonly options: ObjectsOptions;

  constructor(given: ObjectsOptions) {
    this.keyring = new Keyring(given.encryptionKeys);
    const options = { ...given, keyring: this.keyring };
    this.keySelector = new KeySelector(options);
    this.options = options;
    this.metadataStatus = options.replicator;
    this.buckets = options.buckets;
    this.events = new EventReader(options);
    this.feed = new ChangeFeed({ ...options, reader: this.events });
    this.bucketRequests = new BucketRequests({ ...options, events: this.events });
    this.history = new History(options);
    this.importLedger = new ImportLedger(options);
    this.importedBuckets = new ImportedBuckets({
      ...options,
      bucketRequests: this.bucketRequests,
      ledger: this.importLedger,
    });
    this.importedVersions = new ImportedVersions({ ...options, claims: this.importedBuckets });
    this.reencryption = new Reencryption(options);
    this.lostData = new LostData({ ...options, reencryption: this.reencryption });
    this.bans = new Bans(options);
    this.placePurges = new PlacePurges({ ...options, bans: this.bans });
    this.backups = new Backups(options.metastore);
    const expiry = new Expiry(options.buckets, options.metastore.clock);
    this.lookup = new Lookup({ ...options, expiry });
    this.uploads = new Uploads({ ...options, expiry, lookup: this.lookup, keySelector: this.keySelector });
  }

  /** Rejects as `Put.put` does, and with TOO_FEW_COPIES or PRECONDITION_FAILED. */
  async put(object: NewObject, body: ObjectBody, signal?: AbortSignal): Promise<StoredObject> {
    checkBucket(object.bucket);
    if (typeof object.name === "string") checkObjectKey(object.name);
    return this.uploads.write(object, body, signal);
  }

  /** The metadata section of `/status/`. */
  status() {
    const { replicator, metastore, keepMs } = this.options;
    const { beginsInFuture, reclaimedUntilMs } = this.history;
    const keptMs = reclaimedUntilMs === 0 ? keepMs : metastore.clock.wallMs() - reclaimedUntilMs;
    const shortened = keptMs < keepMs && { history_shortened_to_seconds: Math.round(keptMs / 1_000) };
    const keys = this.keySelector.status();
    const encryption = keys.length > 0 && { encryption_keys: keys };
    const damaged = metastore.records.corruptCount > 0 && { damaged_records: metastore.records.corruptCount };
    return { ...replicator.status(), begins_in_future: beginsInFuture, ...shortened, ...encryption, ...damaged };
  }

  /** The cluster time, for expiry and retention. Throws DONT_KNOW if too few members respond, or under clock skew. */
  exactMs(): number {
    return this.options.metastore.clock.exactMs();
  }

  /** See `Lookup.findUnguarded`. */
  findUnguarded(bucket: string, name: string): ObjectVersion | null {
    return this.lookup.findUnguarded(bucket, name);
  }

  /** Returns the expiry that the upload asked for, or null. `list` and `find` combine it with the bucket's rules. */
  ownExpiryMs({ id, bucket, expiresMs }: ObjectVersion): number | null {
    const row = expiresMs === null ? null : this.options.metastore.table.version(id);
    if (row?.kind !== "object") return null;
    // Older releases wrote the expiry by the `ttl` into the row.
    const byTtlMs = row.details.modifiedMs + 1_000 * (this.buckets.rule(bucket).ttlSeconds ?? Number.NaN);
    return !row.publication.isRecorded && row.expiresMs === byTtlMs ? null : row.expiresMs;
  }

  /** Returns the current version, or an uncertain one if CASK_STALE_READS allows that for the API. */
  find(bucket: string, name: string, api: Api = "other"): Promise<ObjectVersion> {
    return this.lookup.find(bucket, name, api);
  }

  /** Returns the current version, and never a stale one, as preconditions require. */
  findLatest(bucket: string, name: string): Promise<ObjectVersion> {
    return this.lookup.find(bucket, name);
  }

  /**
   * Returns the ETag of the current version, or `absent`. Rejects with PRECONDITION_FAILED unless it meets the
   * condition.
   */
  observe(bucket: string, name: string, isMet: (object: ObjectVersion | null) => boolean): Promise<string> {
    return observe(this, { bucket, name }, isMet);
  }

  /**
   * Returns the versions that a backup needs. Rejects with DONT_KNOW if some may be missing, or with CURSOR_EXPIRED.
   */
  async listForBackup(query: BackupQuery): Promise<Iterable<BackupItem>> {
    const { replicator, metastore } = this.options;
    const { since } = query;
    if (since) await this.pullUpTo(since);
    const items = await replicator.read(() => metastore.listForBackup(query));
    if (since) metastore.table.assertKnowsChangesSince(since);
    return items;
  }

  /** Whether the cluster has all changes up to the position of an earlier listing. Rejects with DONT_KNOW. */
  async hasPosition(position: Vector): Promise<boolean> {
    await this.pullUpTo(position);
    return this.options.replicator.read(() => this.options.metastore.table.has(position));
  }

  /** A position may come from a peer that the read barrier has no need to ask. */
  private async pullUpTo(position: Vector): Promise<void> {
    if (!this.options.metastore.table.has(position)) await this.options.replicator.pull("all");
  }

  /** Lists current versions. Rejects with DONT_KNOW if objects may be missing. */
  list(bucket: string, query: ListQuery): Promise<Listing> {
    return this.lookup.list(bucket, query);
  }

  /** Lists the local metadata without a read barrier, including parts and expired objects. */
  listUnguarded(bucket: string): AsyncGenerator<readonly ObjectVersion[]> {
    const { metastore } = this.options;
    return allPages(metastore, (rest) => metastore.table.list(bucket, { ...rest, withParts: true, inSteps: true }));
  }

  /** Copies a version, which may be deleted, to an object key. An SSE-C version must have a single part. */
  async copy(
    version: ObjectVersion,
    to: Pick<NewObject, "bucket" | "name" | "expected" | "copyOf" | "uploader">,
    signal: AbortSignal,
  ): Promise<StoredObject> {
    const { expiresMs, details } = version;
    const { type, headers, metadata, tags } = details;
    const acl = this.buckets.allowedAcl(to.bucket, details.acl);
    const encrypted = hasCustomerKey(version) && details.parts.length === 1 ? details.encryption : undefined;
    return asTransfer(version.sizeBytes, async () => {
      const opened = await (encrypted ? this.storedContent(version) : this.content(version)).open(signal);
      return this.writeOpened({ ...to, type, headers, metadata, acl, tags, expiresMs }, opened, { signal, encrypted });
    });
  }

  /** Stores the opened content of another object, and closes it. Open it and call this within `asTransfer`. */
  async writeOpened(object: NewObject, opened: Opened, options: CopyOptions): Promise<StoredObject> {
    const { signal, observer, ...encryption } = options;
    using _opened = closing(opened);
    const body = { ...copyOf(opened, observer), ...encryption };
    return await this.uploads.write({ ...object, via: "Copy" }, body, signal);
  }

  /** Returns a deleted object's last version, for undeleting. Rejects with NOT_FOUND or PRECONDITION_FAILED. */
  async findDeleted(bucket: string, name: string): Promise<ObjectVersion> {
    checkBucket(bucket);
    const { metastore, replicator } = this.options;
    const last = await replicator.read(() => metastore.table.find(bucket, name));
    if (last && !this.lookup.findUnguarded(bucket, name)) await metastore.write("endAll", [last.id]); // it has expired
    const version = metastore.table.deletedVersion(bucket, name);
    if (!version) throw new CaskError("NOT_FOUND", `${bucket} has no deleted object with this key`);
    if (this.lookup.findUnguarded(bucket, name)) {
      await replicator.write(NO_CHANGE);
      throw new CaskError(
        "PRECONDITION_FAILED",
        "there is a newer object with this key: see `cask versions`, or ?versions",
      );
    }
    return { ...this.keyring.reveal(version), expiresMs: null };
  }

  /** See `changeAttributes`. */
  setAttributes(find: () => Promise<ObjectVersion>, attributes: ObjectAttributes, isById = false): Promise<void> {
    return changeAttributes({ ...this.options, keyring: this.keyring }, { find, attributes, isById });
  }

  /** Needs no quorum: a backup matters most while nodes are down. Resolves with how many nodes know it. */
  noteBackup(note: (backups: Backups) => Promise<void>): Promise<number> {
    return this.options.replicator.write({ needs: "nothing", quorum: 1, store: () => note(this.backups) });
  }

  /** Throws as `Keyring.keyOf` does. */
  content(object: Pick<ObjectVersion, "sizeBytes" | "details">, customerKey?: Cipher): ObjectContent {
    const cipher = this.keyring.keyOf(object, customerKey)?.cipher;
    return new ObjectContent(this.options.get, { sizeBytes: object.sizeBytes, parts: object.details.parts }, cipher);
  }

  /** Returns an object's bytes as they are stored, without decrypting them. */
  storedContent(object: Pick<ObjectVersion, "sizeBytes" | "details">): ObjectContent {
    const { sizeBytes, details } = asStored(object);
    return new ObjectContent(this.options.get, { sizeBytes, parts: details.parts });
  }

  /** Returns false if there certainly was no such object. `expected`: see NewObject. */
  async remove(bucket: string, name: string, expected?: Expected, by?: string): Promise<boolean> {
    return (await this.putDeleteMarker({ bucket, name, expected, marksAbsent: false, by })) !== null;
  }

  /** Returns the marker, if any. `marksAbsent`: in a versioned bucket, write one even if the object does not exist. */
  async putDeleteMarker(deletion: Deletion): Promise<Pick<DeleteMarker, "id" | "bucket" | "name" | "details"> | null> {
    const { bucket, name, expected, marksAbsent, by } = deletion;
    checkBucket(bucket);
    checkObjectKey(name);
    const { metastore, replicator } = this.options;
    let markerId: string | null = null;
    const store = async ({ silent }: Known) => {
      const mayBeThere = silent.length > 0 || metastore.table.find(bucket, name) !== null;
      if (!mayBeThere && !(marksAbsent && this.buckets.hasVersioning(bucket))) return;
      markerId = metastore.newId();
      if (!(await metastore.write("putDeleteMarker", bucket, name, markerId, by))) throw fencedOff(bucket);
    };
    if (expected === undefined) await replicator.write({ needs: "order", store });
    else {
      await replicator.admit(await replicator.begin({ needs: "decider" }));
      markerId = metastore.newId();
      await this.uploads.propose({ bucket, name, expected, id: null, markerId, ...(by && { by }) });
    }
    if (markerId === null) return null;
    const marker = metastore.table.version(markerId);
    if (marker?.kind === "deleteMarker") await this.options.sidecars?.add(marker);
    return marker ?? { id: markerId, bucket, name, details: {} };
  }
}
