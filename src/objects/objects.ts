import type { Get } from "../blobs/get.ts";
import { BucketRequests } from "../buckets/bucket-requests.ts";
import type { Buckets } from "../buckets/buckets.ts";
import { Expiry } from "../buckets/expiry.ts";
import type { ClusterView } from "../cluster/cluster-view.ts";
import type { Clock } from "../core/async/clock.ts";
import { checkBucket } from "../core/bucket-name.ts";
import { CaskError, hasCode } from "../core/errors.ts";
import type { Random } from "../core/random.ts";
import { wasRewritten } from "../encryption/conditions.ts";
import { asStored, hasClientKey } from "../encryption/hashes.ts";
import { KeyChoice } from "../encryption/key-selector.ts";
import { Keyring } from "../encryption/keyring.ts";
import { checkName } from "../metadata/object-key.ts";
import { type Api, etagOf, type FileFacts, type FileVersion } from "../metadata/object-version.ts";
import { type Agreement, type Known, NO_CHANGE } from "../metadata/replication/replicator.ts";
import type { Listing, SavedVersion } from "../metadata/store/lists.ts";
import type { Directory } from "../metadata/store/metadata-store.ts";
import { allPages } from "../metadata/store/steps.ts";
import { Feed } from "../notifications/change-feed.ts";
import { EventReader } from "../notifications/reader.ts";
import type { NamesAnswer, NamesQuery } from "../peer/metadata-protocol.ts";
import type { Cipher } from "../replica/cipher.ts";
import { closeOpened, type Opened } from "../replica/opened.ts";
import type { Encrypting, FileBody } from "./encrypted-upload.ts";
import { Backups } from "./gc/backups.ts";
import { DeletedBlobs } from "./gc/deleted-blobs.ts";
import { type ListQuery, Lookup } from "./lookup.ts";
import { type ContentObserver, copyOf, type NewFile } from "./new-object.ts";
import { FileContent } from "./object-content.ts";
import { type StoredFile, Uploads, type UploadsOptions } from "./uploads.ts";
import { History } from "./versions/history.ts";
import { LostBytes } from "./versions/lost-data.ts";
import type { Sidecars } from "./versions/sidecars.ts";

export interface FilesOptions {
  readonly directory: Directory;
  readonly buckets: Buckets;
  readonly agreement: Agreement;
  readonly put: UploadsOptions["put"];
  readonly get: Pick<Get, "getCached" | "open" | "openRange">;
  readonly view: () => ClusterView;
  readonly clock: Clock;
  readonly random: Random;
  /** CASK_ENCRYPTION_KEYS and CASK_ENCRYPT_ALL. */
  readonly encryptionKeys?: readonly string[] | undefined;
  readonly encryptsAll?: boolean | undefined;
  /** CASK_FILES_KEEP. */
  readonly keepMs: number;
  /** Called when bytes must be removed now. */
  readonly onRemoval: () => void;
  readonly sidecars?: Pick<Sidecars, "add" | "remove">;
}

interface Hiding extends Pick<FileVersion, "bucket" | "name">, Pick<NewFile, "expected"> {
  readonly isAlways: boolean;
  /** The name of the access key, for the event. */
  readonly by?: string | undefined;
}

/** What this node knows about its list. None of it sends a request. */
export type ListStatus = Pick<Agreement, "isComplete" | "isReady" | "mayBeNewer" | "missingChanges">;

/** Stores, finds, lists and deletes named files: the bytes in blobs, the names in the directory. */
export class Files {
  readonly listStatus: ListStatus;
  /** What this node knows about buckets. Requests about them use `bucketRequests`. */
  readonly buckets: Buckets;
  readonly bucketRequests: BucketRequests;
  readonly deletedBlobs: DeletedBlobs;
  readonly backups: Backups;
  readonly history: History;
  readonly uploads: Uploads;
  readonly lostBytes: LostBytes;
  readonly events: EventReader;
  readonly feed: Feed;
  readonly keyring: Keyring;
  readonly keyChoice: KeyChoice;
  private readonly options: FilesOptions;
  private readonly expiry: Expiry;
  private readonly lookup: Lookup;

  constructor(given: FilesOptions) {
    this.keyring = new Keyring(given.encryptionKeys);
    const options = { ...given, keyring: this.keyring };
    this.keyChoice = new KeyChoice(options);
    this.options = options;
    this.listStatus = options.agreement;
    this.buckets = options.buckets;
    this.events = new EventReader(options);
    this.feed = new Feed({ ...options, reader: this.events });
    this.bucketRequests = new BucketRequests({ ...options, events: this.events });
    this.history = new History(options);
    this.lostBytes = new LostBytes(options);
    this.deletedBlobs = new DeletedBlobs({ ...options, history: this.history });
    this.backups = new Backups(options.directory);
    this.expiry = new Expiry(options.buckets, options.directory.clock);
    this.lookup = new Lookup({ ...options, expiry: this.expiry });
    this.uploads = new Uploads({ ...options, expiry: this.expiry, lookup: this.lookup, keyChoice: this.keyChoice });
  }

  /** Rejects as `Put.put` does, and with TOO_FEW_COPIES or PRECONDITION_FAILED. */
  async put(file: NewFile, body: FileBody, signal?: AbortSignal): Promise<StoredFile> {
    checkBucket(file.bucket);
    if (typeof file.name === "string") checkName(file.name);
    return this.uploads.write(file, body, signal);
  }

  /** For operators. */
  status() {
    const { agreement, directory, keepMs } = this.options;
    const { beginsInFuture, gaveWayUntilMs } = this.history;
    const keptMs = gaveWayUntilMs === 0 ? keepMs : directory.clock.wallMs() - gaveWayUntilMs;
    const shortened = keptMs < keepMs && { history_shortened_to_seconds: Math.round(keptMs / 1_000) };
    const keys = this.keyChoice.status();
    return {
      ...agreement.status(),
      begins_in_future: beginsInFuture,
      ...shortened,
      ...(keys.length > 0 && { encryption_keys: keys }),
    };
  }

  /** The time for files that expire. Throws DONT_KNOW if too few members respond to know it, or their clocks disagree. */
  certainMs(): number {
    return this.options.directory.clock.exactMs();
  }

  /** Returns what a name shows as far as this node knows, or null. */
  current(bucket: string, name: string): FileVersion | null {
    return this.lookup.current(bucket, name);
  }

  /** Returns the file with the time at which it expires, which may follow from its bucket. */
  withExpiry(file: FileVersion): FileVersion {
    return this.lookup.withExpiry(file);
  }

  /** Returns the expiry that the upload of a file asked for, or null. Lists and `find` mix it with those of the bucket. */
  ownExpiryMs({ id, bucket, expiresMs }: FileVersion): number | null {
    const row = expiresMs === null ? null : this.options.directory.table.version(id);
    if (!row) return null;
    // Older versions of cask wrote the expiry by the `ttl` into the row.
    const byTtlMs = row.details.modifiedMs + 1_000 * (this.buckets.rule(bucket).ttlSeconds ?? Number.NaN);
    return row.details.shownMs === undefined && row.expiresMs === byTtlMs ? null : row.expiresMs;
  }

  /** See `Lookup`. CASK_STALE_READS says for each API whether an uncertain answer is better than none. */
  find(bucket: string, name: string, api: Api = "other"): Promise<FileVersion> {
    return this.lookup.find(bucket, name, api);
  }

  /** Like `find`, but never stale: for a file on which a condition rests. */
  findLatest(bucket: string, name: string): Promise<FileVersion> {
    return this.lookup.find(bucket, name);
  }

  /**
   * Returns `NewFile.expected` for a change that is made only if the name still shows the same. Rejects with
   * PRECONDITION_FAILED unless the file, or its absence, fulfils a condition.
   */
  async expectation(bucket: string, name: string, isMet: (file: FileVersion | null) => boolean): Promise<string> {
    const file = await this.findLatest(bucket, name).catch((error: unknown) => {
      if (hasCode(error, "NOT_FOUND")) return null;
      throw error;
    });
    if (file && !hasClientKey(file)) this.keyring.keyOf(file); // without the key, its ETag is unknown
    if (isMet(file)) return file === null ? "absent" : etagOf(file);
    throw new CaskError("PRECONDITION_FAILED", "nothing was changed, because the file does not fulfil the conditions");
  }

  /** Returns what all names show at one moment, in their order. Rejects with DONT_KNOW if some may be missing. */
  listAll(withOld = false): Promise<Iterable<SavedVersion>> {
    return this.options.agreement.read(() => this.options.directory.allShown(withOld));
  }

  /** See `Lookup`. */
  list(bucket: string, query: ListQuery): Promise<Listing> {
    return this.lookup.list(bucket, query);
  }

  /** Lists what this node knows, with parts, also while that is uncertain. It includes expired files. */
  known(bucket: string): AsyncGenerator<readonly FileVersion[]> {
    const { directory } = this.options;
    return allPages(directory, (rest) => directory.table.list(bucket, { ...rest, withParts: true, inSteps: true }));
  }

  listDeleted(bucket: string, query: ListQuery): Promise<Listing> {
    return this.lookup.listDeleted(bucket, query);
  }

  /** Answers another node's question about names. */
  answer(query: NamesQuery): Promise<NamesAnswer> {
    return this.lookup.answer(query);
  }

  /** Stores the content of a version, which may be deleted, under a name. With the key of a client, it must have one part. */
  async copy(
    version: FileVersion,
    to: Pick<NewFile, "bucket" | "name" | "expected" | "copyOf" | "uploader">,
    signal: AbortSignal,
  ): Promise<StoredFile> {
    const { expiresMs, details } = version;
    const { type, headers, metadata, tags } = details;
    const acl = this.buckets.allowedAcl(to.bucket, details.acl);
    const encrypted = hasClientKey(version) && details.parts.length === 1 ? details.encryption : undefined;
    const opened = await (encrypted ? this.storedContent(version) : this.content(version)).open(signal);
    const how = { signal, encrypted, wish: details.encryption && ("master" as const) };
    return this.writeOpened({ ...to, type, headers, metadata, acl, tags, expiresMs }, opened, how);
  }

  /** Stores what another file contains, and closes it. */
  async writeOpened(
    file: NewFile,
    opened: Opened,
    {
      signal,
      observer,
      ...encrypting
    }: Encrypting & { readonly signal: AbortSignal; readonly observer?: ContentObserver | undefined },
  ): Promise<StoredFile> {
    try {
      return await this.uploads.write({ ...file, via: "Copy" }, { ...copyOf(opened, observer), ...encrypting }, signal);
    } finally {
      closeOpened(opened);
    }
  }

  /** Restores the newest deleted version, if its bytes are still kept (CASK_FILES_KEEP). */
  async undelete(bucket: string, name: string, signal: AbortSignal): Promise<StoredFile> {
    return this.copy(await this.findDeleted(bucket, name), { bucket, name }, signal);
  }

  /** Returns what `undelete` restores. Rejects with NOT_FOUND or PRECONDITION_FAILED. */
  async findDeleted(bucket: string, name: string): Promise<FileVersion> {
    checkBucket(bucket);
    const { directory, agreement } = this.options;
    const last = await agreement.read(() => directory.table.find(bucket, name));
    if (last && !this.lookup.current(bucket, name)) await directory.write("endAll", [last.id]); // it has expired
    const version = directory.table.deletedVersion(bucket, name);
    if (!version) throw new CaskError("NOT_FOUND", `${bucket} has no deleted file with this name`);
    if (this.lookup.current(bucket, name)) {
      await agreement.write(NO_CHANGE);
      throw new CaskError(
        "PRECONDITION_FAILED",
        "there is a newer file with this name: see `cask versions`, or ?versions",
      );
    }
    return { ...this.keyring.reveal(version), expiresMs: null };
  }

  /**
   * Changes facts about the file that `find` returns. They have no effect on a version that silent nodes have
   * replaced. A cluster with a low quorum accepts that risk, except for the ACL `private`.
   */
  async setFacts(find: () => Promise<FileVersion>, facts: FileFacts): Promise<void> {
    const changed = await this.storeFacts(find, facts);
    const parts = { ...this.options, keyring: this.keyring };
    if (changed && (await wasRewritten(parts, changed))) await this.storeFacts(find, facts);
  }

  /** Returns the version that it has changed, unless too many nodes are silent. */
  private async storeFacts(find: () => Promise<FileVersion>, facts: FileFacts): Promise<FileVersion | undefined> {
    const { directory, agreement } = this.options;
    let changed: FileVersion | undefined;
    const store = async ({ silent }: Known) => {
      const file = await find();
      const { id, details } = file;
      const isSame = Object.entries(facts).every(([name, value]) => details[name as keyof FileFacts] === value);
      if (isSame && silent.length === 0) return;
      if (silent.length === 0) changed = file;
      if (await directory.write("setFacts", id, facts)) return;
      throw new CaskError(
        "DONT_KNOW",
        "the file was replaced or deleted meanwhile, or its entry is damaged: try again",
      );
    };
    await agreement.write({ needs: facts.acl === "private" ? "current" : "order", store });
    return changed;
  }

  /** Needs no quorum: a backup matters most while nodes are down. Resolves with how many nodes know it. */
  noteBackup(note: (backups: Backups) => Promise<void>): Promise<number> {
    return this.options.agreement.write({ needs: "nothing", quorum: 1, store: () => note(this.backups) });
  }

  /** Throws as `Keyring.keyOf` does. */
  content(file: Pick<FileVersion, "sizeBytes" | "details">, clientKey?: Cipher): FileContent {
    const key = this.keyring.keyOf(file, clientKey);
    return new FileContent(this.options.get, { sizeBytes: file.sizeBytes, parts: file.details.parts }, key?.cipher);
  }

  /** Like `content`, but it is not decrypted. */
  storedContent(file: Pick<FileVersion, "sizeBytes" | "details">): FileContent {
    const { sizeBytes, details } = asStored(file);
    return new FileContent(this.options.get, { sizeBytes, parts: details.parts });
  }

  /** Returns false if there certainly was no such file. `expected`: see NewFile. */
  async remove(bucket: string, name: string, expected?: string, by?: string): Promise<boolean> {
    return (await this.hide({ bucket, name, expected, isAlways: false, by })) !== null;
  }

  /** Returns the delete marker, or null if none is needed. `isAlways`: with versioning, it is. */
  async hide({ bucket, name, expected, isAlways, by }: Hiding): Promise<Pick<FileVersion, "id" | "details"> | null> {
    checkBucket(bucket);
    checkName(name);
    const { directory, agreement } = this.options;
    let markerId: string | null = null;
    const store = async ({ silent }: Known) => {
      const mayBeThere = silent.length > 0 || directory.table.find(bucket, name) !== null;
      if (!mayBeThere && !(isAlways && this.buckets.hasVersioning(bucket))) return;
      markerId = directory.newId();
      await directory.write("hide", bucket, name, markerId, by);
    };
    if (expected === undefined) await agreement.write({ needs: "order", store });
    else {
      await agreement.admit(await agreement.begin({ needs: "decider" }));
      markerId = directory.newId();
      await this.uploads.propose({ bucket, name, expected, id: null, markerId, ...(by && { by }) });
    }
    if (markerId === null) return null;
    const marker = directory.table.version(markerId);
    if (marker) await this.options.sidecars?.add(marker);
    return marker ?? { id: markerId, details: {} as FileVersion["details"] };
  }
}
