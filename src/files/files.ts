import type { Get } from "../blobs/get.ts";
import { type Put, type PutResult, tooFewReplicas, type Upload } from "../blobs/put.ts";
import type { ClusterView } from "../cluster/cluster-view.ts";
import { CaskError, hasCode } from "../core/errors.ts";
import type { Key } from "../core/key.ts";
import type { NamesAnswer, NamesQuery } from "../peer/names-protocol.ts";
import type { BlobSource } from "../peer/peer.ts";
import { closeOpened, type Opened } from "../replica/opened.ts";
import type { BucketSettings, Buckets } from "./buckets.ts";
import { ConditionalChanges } from "./conditional-changes.ts";
import type { Directory } from "./directory/directory.ts";
import { deletedBlobName, PURGED_FILES } from "./directory/schema.ts";
import type { Listing } from "./directory/shown-names.ts";
import { Expiry, endExpired } from "./expiry.ts";
import { FileContent } from "./file-content.ts";
import { type ContentObserver, copyOf, FileUpload, type NewFile } from "./file-upload.ts";
import { type Acl, type FileFacts, type FileVersion, SYSTEM_BUCKET } from "./file-version.ts";
import { type ListQuery, Lookup } from "./lookup.ts";
import { checkBucket, checkName } from "./names.ts";
import { majorityOf } from "./replication/members.ts";
import type { NamesElsewhere } from "./replication/names-elsewhere.ts";
import { assertNotOvertaken, fetchEarlierChanges } from "./replication/overtaken.ts";
import type { Replication, Spread } from "./replication/replication.ts";
import { Backups } from "./system/backups.ts";
import { assertUpgraded } from "./system/older-nodes.ts";

export interface FilesOptions {
  readonly directory: Directory;
  readonly buckets: Buckets;
  readonly replication: Replication;
  readonly elsewhere: Pick<NamesElsewhere, "ask">;
  readonly put: Pick<Put, "put">;
  readonly get: Pick<Get, "getCached" | "open" | "openRange">;
  readonly view: () => ClusterView;
  /** Called when bytes must be removed now. */
  readonly onRemoval: () => void;
}

export interface StoredFile {
  readonly version: FileVersion;
  /** False if the name showed another version before. */
  readonly isNew: boolean;
  /** Nodes that have the name. */
  readonly copies: number;
  /** Nodes that have the bytes. */
  readonly replicas: number;
  /** CASK_REPLICATION. */
  readonly wanted: number;
}

/** Stores, finds, lists and deletes named files: the bytes in blobs, the names in the directory. */
export class Files {
  readonly replication: Replication;
  readonly conditional: ConditionalChanges;
  readonly buckets: Buckets;
  readonly backups: Backups;
  private readonly options: FilesOptions;
  private readonly lookup: Lookup;

  constructor(options: FilesOptions) {
    this.options = options;
    this.replication = options.replication;
    this.buckets = options.buckets;
    this.backups = new Backups(options.directory);
    const expiry = new Expiry(options.buckets, options.directory.clock);
    this.lookup = new Lookup({ ...options, expiry });
    const current = (bucket: string, name: string) => this.lookup.current(bucket, name);
    this.conditional = new ConditionalChanges({ ...options, current });
  }

  /** Rejects as `Put.put` does, and with TOO_FEW_COPIES or PRECONDITION_FAILED. */
  async put(file: NewFile, body: Upload, signal?: AbortSignal): Promise<StoredFile> {
    checkBucket(file.bucket);
    if (typeof file.name === "string") checkName(file.name);
    return this.write(file, body, signal);
  }

  /** The ACL of a new version. In a public bucket, a file that was made private stays so. */
  aclOf({ acl, bucket, name }: Pick<NewFile, "acl" | "bucket" | "name">): Acl | undefined {
    if (acl !== undefined || typeof name !== "string" || !this.buckets.isPublic({ bucket, name })) return acl;
    return this.lookup.current(bucket, name)?.details.acl === "private" ? "private" : undefined;
  }

  /** Like `put`, also for the system bucket. */
  async write(given: NewFile, body: Upload, signal?: AbortSignal): Promise<StoredFile> {
    const { directory } = this.options;
    await this.replication.readyForChanges();
    const file = { ...given, acl: this.aclOf(given) };
    const { bucket } = file;
    const deletionOf = (name: string) => directory.table.knownDeletion(bucket, name);
    const upload = new FileUpload(file, {
      id: directory.newId(),
      modifiedMs: () => file.modifiedMs ?? this.modifiedMs(bucket),
      deletionOf,
    });
    this.modifiedMs(bucket); // throws before the body is read
    if (typeof file.name === "string" && !upload.isRestored) {
      this.buckets.checkQuota({ bucket, name: file.name }, body.sizeBytes ?? 0);
    }
    const isUnique = typeof file.name !== "string";
    const caughtUp = isUnique ? undefined : this.replication.catchUp();
    const stored = await this.store(upload, body, signal);
    const silent = await caughtUp; // a version that this node does not know would come back later
    const isNew = this.lookup.current(bucket, upload.name) === null;
    const copies = await this.publish(upload, file.expected, silent).catch(async (error: unknown) => {
      if (hasCode(error, "PRECONDITION_FAILED")) await directory.write("abandon", upload.id).catch(() => undefined);
      throw error;
    });
    const version = this.lookup.shown(directory.table.version(upload.id) as FileVersion);
    return { version, isNew, copies, replicas: stored.copies.length, wanted: stored.wanted };
  }

  /** The time for a file that is stored now. Throws DONT_KNOW if its bucket needs the exact time. */
  modifiedMs(bucket: string): number {
    return this.buckets.rule(bucket).ttlSeconds === null ? this.options.directory.clock.wallMs() : this.certainMs();
  }

  /** Stores the bytes of an upload, which no name shows yet. */
  async store(upload: FileUpload, body: Upload, signal: AbortSignal | undefined): Promise<PutResult> {
    const { directory, put } = this.options;
    try {
      const footer = upload.footer.bind(upload);
      const onStaged = async (key: Key, blob: BlobSource) => {
        await body.onStaged?.(key, blob);
        const version = upload.versionWith(key);
        if (!upload.isRestored) this.buckets.checkQuota(version, version.sizeBytes);
        // A part has no footer from which it could be found after a power cut.
        await directory.write(upload.bucket === SYSTEM_BUCKET ? "begin" : "note", version);
      };
      const stored = await put.put({ ...body, footer, onStaged, isBusy: this.replication.isLate }, signal);
      if (!stored.success) throw tooFewReplicas(stored);
      return stored;
    } catch (error) {
      directory.write("abandon", upload.id).catch(() => undefined); // it ends after a day anyway
      throw error;
    }
  }

  /** Makes the name show the upload. Returns how many nodes know that. `silent`: from the last `catchUp`. */
  async publish(
    { bucket, name, id }: Pick<FileVersion, "bucket" | "name" | "id">,
    expected?: string,
    silent: readonly string[] = [],
  ): Promise<number> {
    if (expected !== undefined) return this.conditional.make({ bucket, name, expected, id });
    const { directory } = this.options;
    if (await directory.write("publish", id)) {
      const { copies, confirmed } = await this.acknowledged();
      if (silent.length > 0) await assertNotOvertaken(this.options, id, confirmed);
      return copies;
    }
    if (!directory.table.isHidden(bucket, name)) throw new CaskError("INTERNAL", "the upload has ended");
    throw new CaskError("NAME_DELETED", "a file with this name was deleted meanwhile; upload it under another name");
  }

  /** For operators. */
  status() {
    const { table, clock } = this.options.directory;
    return { complete: table.isComplete(), clock_wrong: clock.isOwnWrong };
  }

  /** The time for files that expire. Throws DONT_KNOW if too few members respond to know it. */
  certainMs(): number {
    const nowMs = this.options.directory.clock.newMs();
    if (nowMs !== null) return nowMs;
    throw new CaskError(
      "DONT_KNOW",
      "the time is uncertain until more than half of the nodes respond: try again later",
    );
  }

  /** Returns what a name shows as far as this node knows, or null. */
  current(bucket: string, name: string): FileVersion | null {
    return this.lookup.current(bucket, name);
  }

  /** Returns the file with the time at which it expires, which may follow from its bucket. */
  withExpiry(file: FileVersion): FileVersion {
    return this.lookup.shown(file);
  }

  /** Returns what a name shows. Rejects with NOT_FOUND, or with DONT_KNOW if that is uncertain. */
  find(bucket: string, name: string): Promise<FileVersion> {
    return this.lookup.find(bucket, name);
  }

  /** Returns what all names show at one moment, in their order. Rejects with DONT_KNOW if some may be missing. */
  async listAll(): Promise<Iterable<FileVersion>> {
    await this.lookup.prepareLists();
    return this.options.directory.allShown();
  }

  endedBlobs(): Iterable<Key[]> {
    return this.options.directory.table.endedBlobs();
  }

  /** See `Lookup`. */
  list(bucket: string, query: ListQuery): Promise<Listing> {
    return this.lookup.list(bucket, query);
  }

  /** Lists what this node knows, with parts, also while that is uncertain. It includes expired files. */
  listKnown(bucket: string, query: ListQuery): Listing {
    return this.options.directory.table.list(bucket, { ...query, withParts: true, inSteps: true });
  }

  listDeleted(bucket: string, query: ListQuery): Promise<Listing> {
    return this.lookup.listDeleted(bucket, query);
  }

  prepareLists(): Promise<void> {
    return this.lookup.prepareLists();
  }

  /** Answers another node's question about names. */
  answer(query: NamesQuery): Promise<NamesAnswer> {
    return this.lookup.answer(query);
  }

  /** Stores the content of a version, which may be deleted, under a name. */
  async copy(
    version: FileVersion,
    to: Pick<NewFile, "bucket" | "name" | "expected">,
    signal: AbortSignal,
  ): Promise<StoredFile> {
    const { expiresMs, details } = version;
    const { type, headers, metadata, acl, tags } = details;
    const opened = await this.content(version).open(signal);
    return this.writeOpened({ ...to, type, headers, metadata, acl, tags, expiresMs }, opened, { signal });
  }

  /** Stores what another file contains, and closes it. */
  async writeOpened(
    file: NewFile,
    opened: Opened,
    { signal, observer }: { readonly signal: AbortSignal; readonly observer?: ContentObserver | undefined },
  ): Promise<StoredFile> {
    const { body, more } = copyOf(opened, observer);
    try {
      return await this.write({ ...file, more }, body, signal);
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
    await this.prepareLists();
    const { directory } = this.options;
    const last = directory.table.find(bucket, name);
    if (last && !this.lookup.current(bucket, name)) await directory.write("end", last.id); // it has expired
    const version = directory.table.deletedVersion(bucket, name);
    if (!version) throw new CaskError("NOT_FOUND", `${bucket} has no deleted file with this name`);
    if (this.lookup.current(bucket, name)) {
      await this.acknowledged();
      throw new CaskError("PRECONDITION_FAILED", "there is a newer file with this name: delete it first");
    }
    return { ...version, expiresMs: null };
  }

  /**
   * Fetches the latest changes, because new facts have no effect on a replaced version. Rejects with DONT_KNOW
   * if silent nodes may know more. With a low quorum it resolves with false instead, except for the ACL `private`.
   */
  async prepareFacts({ acl }: FileFacts): Promise<boolean> {
    const { writeQuorum, nodes } = this.options.view();
    if (acl !== "private" && writeQuorum < majorityOf(nodes)) return (await this.replication.catchUp()).length === 0;
    await this.prepareLists();
    return true;
  }

  /** Changes facts about the file that a name shows. Resolves when that is acknowledged. */
  async setFacts({ id }: Pick<FileVersion, "id">, facts: FileFacts): Promise<void> {
    const { directory, view } = this.options;
    assertUpgraded(view(), "undo the change"); // they do not know which of two facts is newer
    if (!(await directory.write("setFacts", id, facts))) {
      throw new CaskError(
        "DONT_KNOW",
        "the file was replaced or deleted meanwhile, or its entry is damaged: try again",
      );
    }
    await this.acknowledged();
  }

  /** Changes some settings of a bucket. Resolves when that is acknowledged. */
  async setBucket(bucket: string, changes: Partial<BucketSettings>): Promise<void> {
    if (changes.quotaBytes) assertUpgraded(this.options.view(), "ignore the quota");
    await this.prepareLists(); // the other settings of the bucket are written again
    if (changes.ttlSeconds !== undefined) await endExpired(this.options, bucket, changes.ttlSeconds);
    await this.buckets.set(bucket, changes);
    await this.acknowledged();
  }

  /** Forgets the settings of a bucket. Without files, it does not exist any more. */
  async removeBucket(bucket: string): Promise<void> {
    await this.prepareLists(); // rows that this node lacks would stay
    await endExpired(this.options, bucket, null);
    await this.buckets.remove(bucket);
    await this.acknowledged();
  }

  /** Deletes a blob that was stored by its hash, on all nodes and for ever. */
  async deleteBlob(key: Key): Promise<Spread> {
    await this.replication.catchUp();
    await this.options.directory.add(SYSTEM_BUCKET, deletedBlobName(key));
    this.options.onRemoval();
    return this.acknowledged();
  }

  /** Allows uploads of a deleted blob again, also if only a node that is away knows of its deletion. */
  async allowBlob(key: Key): Promise<Spread> {
    await this.prepareLists();
    const { directory } = this.options;
    await directory.write("hide", SYSTEM_BUCKET, deletedBlobName(key), directory.newId());
    return this.acknowledged();
  }

  /** Lets all nodes remove the bytes of the files that are deleted now. They can't be restored then. */
  async purgeDeleted(): Promise<Spread> {
    await this.replication.catchUp();
    await this.options.directory.add(SYSTEM_BUCKET, PURGED_FILES);
    this.options.onRemoval();
    return this.acknowledged();
  }

  /** False if `assertNotDeleted` would resolve without asking another node. */
  mayBeDeletedBlob(key: Key): boolean {
    return this.isDeletedBlob(key) || this.replication.mayBeNewer(SYSTEM_BUCKET, deletedBlobName(key));
  }

  /** Rejects with DELETED. A node that is out of date asks another one, and uses its own list if none responds. */
  async assertNotDeleted(key: Key): Promise<void> {
    const name = deletedBlobName(key);
    const answer =
      this.replication.mayBeNewer(SYSTEM_BUCKET, name) && (await this.lookup.findElsewhere(SYSTEM_BUCKET, name));
    if (answer ? answer.files.length > 0 : this.isDeletedBlob(key))
      throw new CaskError("DELETED", `${key} was deleted`);
  }

  isDeletedBlob(key: Key): boolean {
    const { directory } = this.options;
    return directory.isDeleted(key) && directory.table.find(SYSTEM_BUCKET, deletedBlobName(key)) !== null;
  }

  content({ sizeBytes, details }: FileVersion): FileContent {
    return new FileContent(this.options.get, { sizeBytes, parts: details.parts });
  }

  /**
   * Returns false if there certainly was no such file. `expected`: see NewFile. A deletion also
   * applies to earlier changes that only nodes know which are down.
   */
  async remove(bucket: string, name: string, expected?: string): Promise<boolean> {
    checkBucket(bucket);
    checkName(name);
    await this.replication.readyForChanges();
    const silent = await this.replication.catchUp();
    if (expected !== undefined) {
      await this.conditional.make({ bucket, name, expected, id: null });
      return true;
    }
    const { directory } = this.options;
    const isThere = () => directory.table.find(bucket, name) !== null;
    const wasThere = isThere();
    const isHidden = silent.length > 0 || (wasThere && this.replication.isAnyAway);
    if (isHidden) await directory.write("hide", bucket, name, directory.newId());
    else if (wasThere) await directory.write("remove", bucket, name);
    // Also if an earlier request has deleted it, which may have failed.
    const { confirmed } = await this.acknowledged();
    if (silent.length === 0) return wasThere;
    await Promise.all([this.replication.catchUp(), fetchEarlierChanges(this.options, confirmed)]);
    if (isThere()) {
      await directory.write("hide", bucket, name, directory.newId());
      await this.acknowledged();
    }
    return true;
  }

  /**
   * Resolves when enough nodes have all changes of this node. Rejects with TOO_FEW_COPIES. `quorum`:
   * by default, CASK_WRITE_QUORUM.
   */
  async acknowledged(quorum?: number): Promise<Spread> {
    const spread = await this.replication.spread(quorum);
    const { copies, needed, failures } = spread;
    if (copies >= needed) return spread;
    throw new CaskError(
      "TOO_FEW_COPIES",
      `${copies} nodes noted the change, ${needed} are needed (CASK_WRITE_QUORUM): ${failures.join("; ") || "the others are down"}`,
    );
  }
}
