import { KeyedMutex } from "../../core/async/keyed-mutex.ts";
import { inTurn, WAIT_MAX_MS } from "../../core/async/request-limit.ts";
import { CaskError, hasCode } from "../../core/errors.ts";
import { TINY_BLOB_MAX_BYTES } from "../../core/limits.ts";
import { type Put, type PutResult, tooFewReplicas, type Upload } from "../../dht/blobs/put.ts";
import { rowFingerprintOf } from "../../dht/replica/fingerprints.ts";
import type { Expiry } from "../buckets/expiry.ts";
import { encryptedSize } from "../encryption/cipher.ts";
import { CUSTOMER_KEY } from "../encryption/hashes.ts";
import type { KeySelector } from "../encryption/key-selector.ts";
import { COCKATIEL_BUCKET, exactVersionCondition, isInternal, type ObjectVersion } from "../metadata/object-version.ts";
import { hasEncryption } from "../metadata/protocol/encryption-protocol.ts";
import type { ObjectLocation } from "../metadata/protocol/metadata-protocol.ts";
import type { Begun, Known } from "../metadata/replication/replicator.ts";
import { fencedOff } from "../metadata/store/bucket-fence.ts";
import { DeferredRows } from "../metadata/store/deferred-rows.ts";
import { decodeObject, liveColumnsOf } from "../metadata/store/format/codec.ts";
import { withPendingAcl } from "../metadata/store/format/details-updates.ts";
import type { NewVersion } from "../metadata/store/format/stored-row.ts";
import { inheritedAcl } from "../metadata/store/versions/inheritance.ts";
import { defaultRetention, isVersioned } from "../metadata/store/versions/versioning.ts";
import { type ConditionalWrite, type Expected, proposeWrite, type WriteOutcome } from "./conditional-writes.ts";
import { type ObjectBody, type ReceivedObject, receiveCiphertext, receiveEncrypted } from "./encrypted-upload.ts";
import { UploadGroups } from "./groups.ts";
import type { Lookup } from "./lookup.ts";
import { type Description, footerOf, type NewObject, rowOf } from "./new-object.ts";
import type { Uses } from "./services.ts";

export interface UploadsOptions extends Uses<"metastore" | "buckets" | "replicator" | "keyring" | "random" | "clock"> {
  readonly put: Pick<Put, "receive" | "store" | "noteFailure">;
  readonly lookup: Lookup;
  readonly expiry: Expiry;
  readonly keySelector: KeySelector;
}

export interface StoredObject {
  readonly version: ObjectVersion;
  /** False if it overwrote a current version. */
  readonly isNew: boolean;
  /** How many nodes have the metadata. */
  readonly copies: number;
  /** How many nodes have the data. */
  readonly replicas: number;
  /** CASK_REPLICATION. */
  readonly wanted: number;
}

/** An upload whose body has not been read. */
interface Prepared {
  readonly id: string;
  readonly object: NewObject;
  /** Overrides the bucket's versioning and retention, which don't apply to cache entries and restored versions. */
  readonly history?: Description["history"];
  /** True if only `commit` needs the pending row: see `DeferredRows`. */
  readonly mayDeferRow?: boolean;
  /** See `ObjectDetails.follows`. */
  readonly follows?: string | undefined;
  /** Called when the body has arrived. If it fails, nothing is replicated. */
  readonly onReceived?: (row: NewVersion) => void | Promise<void>;
}

/** An upload whose data is stored, with what it assumed before the read barrier. */
interface PendingUpload {
  readonly object: NewObject;
  readonly row: NewVersion;
  readonly guessed: InitialAcl;
  /** The last deletion of the bucket that this node knew when the upload began. */
  readonly bucketDeletionId: string | undefined;
}

type AclSubject = Pick<NewObject, "acl" | "bucket" | "name" | "expected" | "inherits">;

/** The ACL with which a version is published, and what it has inherited. */
type InitialAcl = Pick<NewObject, "acl" | "inherits">;

type SizedObject = Pick<NewVersion, "bucket" | "name" | "sizeBytes">;

type OpenRow = Pick<ObjectVersion, "bucket" | "name" | "id">;

/** A request to make a multipart upload the current version. */
export interface PublishRequest {
  /** Makes the write conditional on the current version. */
  readonly expected: Expected | undefined;
  /** Completes the upload. */
  readonly upload: (known: Known) => Promise<OpenRow>;
}

/** The upload path: prepare, store, finalize, commit. */
export class Uploads {
  private readonly options: UploadsOptions;
  private readonly deferred: DeferredRows;
  private readonly groups: UploadGroups;
  private readonly editing = new KeyedMutex();

  constructor(options: UploadsOptions) {
    this.options = options;
    this.deferred = new DeferredRows(options.metastore);
    this.groups = new UploadGroups(options.clock);
  }

  /**
   * Stores and publishes an object. It does not validate the bucket and key, so it can store internal objects.
   *
   * The read barrier runs while the data is stored, which saves a round trip. Until it has passed, the local metadata
   * may lack acknowledged writes, so whatever `prepare` and `store` derive from it is only a guess. `finalize` has the
   * last word.
   */
  async write(asked: NewObject, body: ObjectBody, signal?: AbortSignal): Promise<StoredObject> {
    let leaveGroup: (() => void) | undefined;
    const joinGroup = async ({ sizeBytes }: NewVersion) => {
      if (sizeBytes <= TINY_BLOB_MAX_BYTES && !this.options.replicator.isAlone) leaveGroup = await this.groups.join();
    };
    try {
      return await this.takeSteps(asked, body, joinGroup, signal);
    } finally {
      leaveGroup?.();
    }
  }

  /** `joinGroup` is called once the body has arrived, so that a slow client holds up no other. */
  private async takeSteps(
    asked: NewObject,
    body: ObjectBody,
    joinGroup: (row: NewVersion) => Promise<void>,
    signal?: AbortSignal,
  ): Promise<StoredObject> {
    const { replicator, metastore, buckets, lookup } = this.options;
    const object = asked.edits ? await this.guardEdit(asked, asked.edits) : asked;
    const { bucket, name, expected } = object;
    const unconditionalNeeds = typeof name === "string" ? "order" : "nothing";
    const needs = expected !== undefined ? "decider" : unconditionalNeeds;

    if (metastore.room.isFull) await metastore.room.refresh();
    metastore.room.assertTakesObjects();
    let begun = await replicator.begin({ needs, hasBytes: true });
    const bucketDeletionId = buckets.deleted.lastId(bucket);
    const follows = this.followed(bucket);
    const upload = await this.prepare(object, body, begun);

    const onReceived = async (received: NewVersion) => {
      await joinGroup(received);
      // The object may have been made private while the body arrived.
      if (this.inheritsAcl(object)) begun = replicator.renew(begun);
      return this.checkQuotaEarly(object, received, begun);
    };
    const { row, blob } = await this.store({ ...upload, follows, onReceived }, body, signal);

    let isRefused = false;
    const admitted = async () => {
      const known = await replicator.admit(begun);
      await this.finalize({ object, row, guessed: upload.object, bucketDeletionId }, known).catch((error: unknown) => {
        isRefused = true;
        throw error;
      });
      if (needs !== "nothing") await this.noteSuccessor(bucket, known);
      return this.commit(row, object);
    };
    const { version, isNew, copies } = await admitted().catch(async (error: unknown) => {
      this.deferred.failed(row.id);
      if (isRefused || hasCode(error, "PRECONDITION_FAILED"))
        await metastore.write("abandon", row.id).catch(() => undefined);
      throw error;
    });
    if (!version)
      throw new CaskError("DONT_KNOW", "the object was replaced and forgotten while this node was suspended");
    return { version: lookup.forClient(version), isNew, copies, replicas: blob.copies.length, wanted: blob.wanted };
  }

  /**
   * Repeats an edit that another write has overtaken, until `attempt` resolves with true. The repetitions for one
   * object take turns, because only one of those that run together can succeed. Rejects with DONT_KNOW after a long
   * time.
   */
  async repeatEdit({ bucket, name }: ObjectLocation, attempt: () => Promise<boolean>): Promise<void> {
    const { clock } = this.options;
    const deadlineMs = clock.nowMs() + WAIT_MAX_MS;
    await inTurn(clock, this.editing, `${bucket}/${name}`, async () => {
      while (clock.nowMs() < deadlineMs) if (await attempt()) return;
      throw new CaskError("DONT_KNOW", "nothing was changed, because the object keeps changing: try again");
    });
  }

  /** Makes an edit a conditional write. Without a majority, `commit` checks the condition on this node instead. */
  private async guardEdit(object: NewObject, source: ObjectVersion): Promise<NewObject> {
    const usesDecider = object.expected !== undefined || (await this.options.replicator.canDecide());
    return usesDecider ? { ...object, expected: exactVersionCondition(source) } : object;
  }

  /** Rejects before the body is read if the object can't be stored. */
  private async prepare(object: NewObject, { sizeBytes = 0 }: Upload, begun: Begun): Promise<Prepared> {
    const { metastore } = this.options;
    const { bucket, name } = object;
    const id = metastore.newId();
    object.onBegin?.(id);
    if (this.needsExactTime(bucket)) metastore.clock.assertExact();
    if (typeof name === "string") await this.checkQuotaEarly(object, { bucket, name, sizeBytes }, begun);
    const mayDeferRow = object.expected === undefined && object.edits === undefined && object.nonce === undefined;
    return { id, object: { ...object, ...this.aclUnguarded(object) }, mayDeferRow };
  }

  /** Saves the transfer of an object that does not fit. A refusal awaits the barrier, which may bring deletions. */
  private async checkQuotaEarly(object: NewObject, sized: SizedObject, begun: Begun): Promise<void> {
    try {
      this.checkQuota(object, sized);
    } catch (error) {
      if (!hasCode(error, "QUOTA_EXCEEDED")) throw error;
      await this.options.replicator.admit(begun);
      this.checkQuota(object, sized);
    }
  }

  private checkQuota({ modifiedMs }: NewObject, sized: SizedObject): void {
    if (modifiedMs === undefined) this.options.buckets.checkQuota(sized, sized.sizeBytes);
  }

  /**
   * Decides again what the upload has derived from stored state, now that the read barrier has passed. Versioning and
   * default retention are not among that, because the transaction that publishes the row applies them.
   */
  private async finalize({ object, row, guessed, bucketDeletionId }: PendingUpload, known: Known): Promise<void> {
    const { metastore, buckets, keySelector } = this.options;
    await object.afterBarrier?.();
    if (!hasEncryption(row.details)) keySelector.assertOptional(row.bucket);
    // An upload must not outlive its bucket. Publishing it would create the bucket again without its restrictions, or
    // put the object into the bucket of the name's next owner.
    if (buckets.deleted.isOrphaned(row) || buckets.deleted.lastId(row.bucket) !== bucketDeletionId)
      throw new CaskError("DONT_KNOW", "the bucket was deleted during the upload: try again");
    if (this.needsExactTime(row.bucket)) metastore.clock.assertExact();
    this.checkQuota(object, row);

    // If only the time in `inherits` differs, the row can stay: the store passes on whatever has changed since then.
    const initial = this.aclOf(object, known);
    const isHeir = ({ inherits }: InitialAcl) => inherits?.acl !== undefined;
    if (initial.acl === guessed.acl && isHeir(initial) === isHeir(guessed)) return;
    const corrected = { ...row, details: withPendingAcl(row.details, initial) };
    if (!this.deferred.replace(corrected)) await metastore.write("finish", row.id, corrected);
  }

  /** Replicates the data and records a pending version. The object is not visible until `commit`. */
  async store(upload: Prepared, body: ObjectBody, signal?: AbortSignal): Promise<{ row: NewVersion; blob: PutResult }> {
    const { metastore, replicator, put } = this.options;
    const { id, object } = upload;
    let blob: PutResult | undefined;
    try {
      using received = await this.receive(object, body);
      const description = this.describe(upload, received);
      const footer = footerOf(object, description);
      const staged = await received.seal(footer);
      await body.checkStaged?.(received.plainOf?.(staged.stage) ?? staged.stage);
      const fingerprint = rowFingerprintOf(staged.stage.inMemory?.());
      const blobBytes = (received.encryption ? encryptedSize(received.sizeBytes) : received.sizeBytes) + footer.length;
      const row = rowOf(object, description, { key: staged.key, blobBytes, fingerprint });
      await upload.onReceived?.(row);
      const isDeferred = upload.mayDeferRow && this.deferred.take(row);
      // Sync the row of a part: after a power cut, it could not be recovered from a footer.
      if (!isDeferred) await metastore.write(isInternal(object) ? "begin" : "note", row);
      blob = await put.store(staged, {
        quorum: body.quorum,
        needsTwoZones: replicator.needsMajority && body.quorum === undefined,
        isBusy: replicator.isLate,
        isSilent: replicator.isSilent,
        signal,
      });
      if (!blob.success) throw tooFewReplicas(blob);
      return { row, blob };
    } catch (error) {
      if (!blob) put.noteFailure(error);
      this.deferred.failed(id);
      // A restored version stays pending, so that the next attempt can reuse its id. It expires after a day anyway.
      if (object.nonce === undefined) metastore.write("abandon", id).catch(() => undefined);
      throw error;
    }
  }

  private async receive({ bucket }: NewObject, body: ObjectBody): Promise<ReceivedObject> {
    const { put, keySelector, random } = this.options;
    if (body.encrypted) {
      await keySelector.assertShared(body.encrypted);
      return receiveCiphertext(put, body, body.encrypted);
    }
    const key = body.key ?? (await keySelector.choose(bucket, body.requested));
    return key ? receiveEncrypted(put, body, key, random) : put.receive(body);
  }

  private describe({ id, object, history, follows }: Prepared, received: ReceivedObject): Description {
    const { metastore, buckets, keySelector } = this.options;
    const { sha1, sentSha1 = sha1, sizeBytes, digests, encryption } = received;
    if (!encryption) keySelector.assertOptional(object.bucket);
    // No row referred to the master key while the body arrived, so it may have been retired.
    else if (encryption.key !== CUSTOMER_KEY) this.options.keyring.master(encryption.key);
    const modifiedMs = object.modifiedMs ?? (history ? metastore.clock.wallMs() : this.modifiedMs(object.bucket));
    if (object.sha1 !== undefined && object.sha1 !== sentSha1) {
      throw new CaskError(
        "KEY_MISMATCH",
        `the hash of the body is ${sentSha1}, not ${object.sha1}; nothing was stored`,
      );
    }
    const name = typeof object.name === "string" ? object.name : object.name(sentSha1);
    if (history) return { id, name, sha1, sizeBytes, digests, encryption, modifiedMs, history, follows };
    const settings = buckets.history(object.bucket);
    const ofBucket = { isVersioned: isVersioned(settings), retention: defaultRetention(settings, modifiedMs) };
    const deletion = name === object.name ? metastore.table.knownDeletion(object.bucket, name) : undefined; // generated keys are new
    return { id, name, sha1, sizeBytes, digests, encryption, modifiedMs, history: ofBucket, deletion, follows };
  }

  /**
   * Returns `ObjectDetails.follows` for an upload that begins now. A node that is still copying the metadata can't
   * tell.
   */
  followed(bucket: string): string | undefined {
    const { replicator, buckets } = this.options;
    return replicator.provides("completeCopy") ? buckets.deleted.followed(bucket) : undefined;
  }

  /** Makes an admitted upload the current version. `copies`: how many nodes have its metadata. */
  private async commit({ bucket, name, id }: OpenRow, { expected, edits }: Pick<NewObject, "expected" | "edits">) {
    const { metastore, replicator, expiry, buckets } = this.options;
    await buckets.retain({ bucket, id });
    const editCondition = edits && this.conditionOfEdit(edits);
    if (expected !== undefined) {
      const { copies, isNew } = await this.propose({ bucket, name, id, expected: editCondition ?? expected });
      const row = metastore.table.version(id);
      return { version: row?.kind === "object" ? row : null, isNew, copies };
    }
    const published = editCondition
      ? await metastore.write("publishEdit", id, editCondition)
      : await metastore.write("publish", id, this.deferred.rowOf(id));
    if (published === "overtaken") throw new CaskError("PRECONDITION_FAILED", "the object was changed meanwhile");
    if (!published) throw this.refusalOf({ bucket, name, id });
    this.deferred.published(id);
    const isNew = !published.replaced || expiry.isOver(published.replaced);
    const copies = await replicator.settle();
    return { version: decodeObject(liveColumnsOf(published.row, published.changedMs)), isNew, copies };
  }

  /**
   * An edit needs its source to be current still. Changes of the source's tags or ACL during a long copy don't matter,
   * because the copy inherits them. A decider compares those too, so the condition has the ones that the source has by
   * now.
   */
  private conditionOfEdit(source: ObjectVersion): string {
    const row = this.options.metastore.table.version(source.id);
    return exactVersionCondition(row?.kind === "object" ? row : source);
  }

  /** Explains why the store has not published an upload. */
  private refusalOf({ bucket, name, id }: OpenRow): CaskError {
    const { table } = this.options.metastore;
    const isPending = this.deferred.rowOf(id) !== undefined || table.version(id)?.state === "open";
    const wasDeleted = table.hasDeleteMarker(bucket, name);
    if (isPending && !(bucket === COCKATIEL_BUCKET && wasDeleted)) return fencedOff(bucket);
    if (!wasDeleted) return new CaskError("INTERNAL", "the upload has ended");
    return new CaskError("NAME_DELETED", "an object with this key was deleted meanwhile; upload it under another key");
  }

  async publish({ expected, upload }: PublishRequest): Promise<void> {
    const { replicator } = this.options;
    const begun = await replicator.begin({ needs: expected === undefined ? "order" : "decider" });
    const known = await replicator.admit(begun);
    const row = await upload(known);
    await this.noteSuccessor(row.bucket, known);
    await this.commit(row, { expected });
  }

  /** An upload creates its bucket if there is none. */
  private async noteSuccessor(bucket: string, { silent }: Known): Promise<void> {
    if (silent.length === 0) await this.options.buckets.deleted.noteSuccessor(bucket);
  }

  /** Makes a conditional write. With versioning, the response describes the new version, so its row is pulled. */
  async propose(change: ConditionalWrite): Promise<WriteOutcome> {
    const { replicator, buckets } = this.options;
    const outcome = await proposeWrite(this.options, change);
    if (buckets.hasVersioning(change.bucket)) await replicator.read(() => undefined, { what: "the version" });
    return outcome;
  }

  /**
   * The ACL of a new version, once its write is admitted. In a public bucket, an object that was made private stays so.
   */
  aclOf(object: AclSubject, { silent }: Known): InitialAcl {
    // A conditional write is admitted even if the barrier has failed, because its decider may reach more nodes.
    const mayReplace = object.expected !== undefined && object.expected !== "absent";
    if (mayReplace && silent.length > 0 && this.inheritsAcl(object)) {
      const why = "nothing was changed, because nodes that did not respond may know that the object is private";
      throw new CaskError("DONT_KNOW", `${why}: ${silent.join(", ")}`);
    }
    return this.aclUnguarded(object);
  }

  private aclUnguarded(object: AclSubject): InitialAcl {
    const { metastore, lookup } = this.options;
    if (!this.inheritsAcl(object)) return { acl: object.acl, inherits: object.inherits };
    // The time is read first. If the writer thread changes the ACL between the two reads, the change counts as unseen.
    const seenMs = metastore.table.lastAclChangeMs(object.bucket, object.name);
    const replaced = lookup.findUnguarded(object.bucket, object.name);
    return { acl: inheritedAcl(replaced?.details), inherits: { ...object.inherits, acl: seenMs } };
  }

  private inheritsAcl(object: AclSubject): object is AclSubject & { readonly name: string } {
    const { acl, bucket, name } = object;
    return acl === undefined && typeof name === "string" && this.options.buckets.isPublic({ bucket, name });
  }

  /** The time for an object that is stored now. Throws DONT_KNOW if its bucket needs the exact time. */
  modifiedMs(bucket: string): number {
    const { clock } = this.options.metastore;
    return this.needsExactTime(bucket) ? clock.exactMs() : clock.wallMs();
  }

  /** Whether an object's expiry or retention counts from its modification time. */
  private needsExactTime(bucket: string): boolean {
    const { buckets } = this.options;
    const { objectLock, lifecycle } = buckets.history(bucket);
    return buckets.rule(bucket).ttlSeconds !== null || Boolean(objectLock?.byDefault || lifecycle);
  }
}
