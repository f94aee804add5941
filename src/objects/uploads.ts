import { type Put, type PutResult, tooFewReplicas, type Upload } from "../blobs/put.ts";
import type { Expiry } from "../buckets/expiry.ts";
import { CaskError, hasCode } from "../core/errors.ts";
import { CUSTOMER_KEY } from "../encryption/hashes.ts";
import type { KeySelector } from "../encryption/key-selector.ts";
import { type Acl, isInternal, type ObjectVersion } from "../metadata/object-version.ts";
import type { Known } from "../metadata/replication/replicator.ts";
import { decodeObject, liveColumnsOf } from "../metadata/store/codec.ts";
import { DeferredRows } from "../metadata/store/deferred-rows.ts";
import type { NewVersion } from "../metadata/store/stored-row.ts";
import { defaultRetention, isVersioned } from "../metadata/store/versions/versioning.ts";
import { hasEncryption } from "../peer/encryption-protocol.ts";
import { encryptedSize } from "../replica/cipher.ts";
import { rowFingerprintOf } from "../replica/fingerprints.ts";
import { type ConditionalWrite, type Expected, proposeWrite, type WriteOutcome } from "./conditional-writes.ts";
import { type ObjectBody, type ReceivedObject, receiveCiphertext, receiveEncrypted } from "./encrypted-upload.ts";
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
}

type OpenRow = Pick<ObjectVersion, "bucket" | "name" | "id">;

/** A request to make a multipart upload the current version. */
export interface PublishRequest {
  /** Makes the write conditional on the current version. */
  readonly expected: Expected | undefined;
  /** Completes the upload. */
  readonly upload: (known: Known) => Promise<OpenRow>;
}

/** The upload path: prepare, store, commit. */
export class Uploads {
  private readonly options: UploadsOptions;
  private readonly deferred: DeferredRows;

  constructor(options: UploadsOptions) {
    this.options = options;
    this.deferred = new DeferredRows(options.metastore);
  }

  /** Stores and publishes an object. It does not validate the bucket and key, so it can store internal objects. */
  async write(object: NewObject, body: ObjectBody, signal?: AbortSignal): Promise<StoredObject> {
    const { replicator, metastore, lookup, keyring, keySelector } = this.options;
    const { name, expected } = object;
    const unconditionalNeeds = typeof name === "string" ? "order" : "nothing";
    const needs = expected !== undefined ? "decider" : unconditionalNeeds;

    if (metastore.room.isFull) await metastore.room.refresh();
    metastore.room.assertTakesObjects();
    // Peers are asked for their changes while the bytes are stored.
    const begun = await replicator.begin({ needs, hasBytes: true });
    // Wait for peers: default encryption may have just been enabled through another node.
    if (!keyring.isEmpty && !keySelector.isRequired(object.bucket)) await begun.silent;
    // `aclOf` must know whether the object was made private.
    if (!replicator.isReady) await begun.silent;
    const upload = this.prepare(object, body);

    const { row, blob } = await this.store(upload, body, signal);

    let isRefused = false;
    const admitted = async () => {
      await replicator.admit(begun);
      isRefused = !hasEncryption(row.details) && keySelector.isRequired(row.bucket);
      if (isRefused) keySelector.assertOptional(row.bucket);
      // An upload must not outlive its bucket. Publishing it would create the bucket again without its restrictions, or
      // put the object into the bucket of the name's next owner.
      isRefused = this.options.buckets.deleted.isOrphaned(row);
      if (isRefused) throw new CaskError("DONT_KNOW", "the bucket was deleted during the upload: try again");
      return this.commit(row, expected);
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

  /** Throws before the body is read if the object can't be stored. */
  private prepare(object: NewObject, { sizeBytes = 0 }: Upload): Prepared {
    const { metastore, buckets } = this.options;
    const { bucket, name } = object;
    const id = metastore.newId();
    object.onBegin?.(id);
    if (this.needsExactTime(bucket)) metastore.clock.assertExact();
    if (typeof name === "string" && object.modifiedMs === undefined) buckets.checkQuota({ bucket, name }, sizeBytes);
    const mayDeferRow = object.expected === undefined && object.nonce === undefined;
    return { id, object: { ...object, acl: this.aclOf(object) }, mayDeferRow };
  }

  /** Replicates the data and records a pending version. The object is not visible until `commit`. */
  async store(upload: Prepared, body: ObjectBody, signal?: AbortSignal): Promise<{ row: NewVersion; blob: PutResult }> {
    const { metastore, replicator, buckets, put } = this.options;
    const { id, object } = upload;
    let received: ReceivedObject | undefined;
    let blob: PutResult | undefined;
    try {
      received = await this.receive(object, body);
      const description = this.describe(upload, received);
      const footer = footerOf(object, description);
      const staged = await received.seal(footer);
      await body.checkStaged?.(received.plainOf?.(staged.stage) ?? staged.stage);
      const fingerprint = rowFingerprintOf(staged.stage.inMemory?.());
      const blobBytes = (received.encryption ? encryptedSize(received.sizeBytes) : received.sizeBytes) + footer.length;
      const row = rowOf(object, description, { key: staged.key, blobBytes, fingerprint });
      if (object.modifiedMs === undefined) buckets.checkQuota(row, row.sizeBytes);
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
    } finally {
      received?.release();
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

  private describe({ id, object, history }: Prepared, received: ReceivedObject): Description {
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
    if (history) return { id, name, sha1, sizeBytes, digests, encryption, modifiedMs, history };
    const settings = buckets.history(object.bucket);
    const ofBucket = { isVersioned: isVersioned(settings), retention: defaultRetention(settings, modifiedMs) };
    const deletion = name === object.name ? metastore.table.knownDeletion(object.bucket, name) : undefined; // generated keys are new
    return { id, name, sha1, sizeBytes, digests, encryption, modifiedMs, history: ofBucket, deletion };
  }

  /** Makes an admitted upload the current version. `copies`: how many nodes have its metadata. */
  private async commit({ bucket, name, id }: OpenRow, expected: Expected | undefined) {
    const { metastore, replicator, expiry, buckets } = this.options;
    await buckets.retain({ bucket, id });
    if (expected !== undefined) {
      const { copies, isNew } = await this.propose({ bucket, name, id, expected });
      const row = metastore.table.version(id);
      return { version: row?.kind === "object" ? row : null, isNew, copies };
    }
    const published = await metastore.write("publish", id, this.deferred.rowOf(id));
    if (!published) {
      if (!metastore.table.hasDeleteMarker(bucket, name)) throw new CaskError("INTERNAL", "the upload has ended");
      throw new CaskError("NAME_DELETED", "an object with this key was deleted meanwhile; upload it under another key");
    }
    this.deferred.published(id);
    const isNew = !published.replaced || expiry.isOver(published.replaced);
    const copies = await replicator.settle();
    return { version: decodeObject(liveColumnsOf(published.row, published.changedMs)), isNew, copies };
  }

  async publish({ expected, upload }: PublishRequest): Promise<void> {
    const { replicator } = this.options;
    const begun = await replicator.begin({ needs: expected === undefined ? "order" : "decider" });
    await this.commit(await upload(await replicator.admit(begun)), expected);
  }

  /** Makes a conditional write. With versioning, the response describes the new version, so its row is pulled. */
  async propose(change: ConditionalWrite): Promise<WriteOutcome> {
    const { replicator, buckets } = this.options;
    const outcome = await proposeWrite(this.options, change);
    if (buckets.hasVersioning(change.bucket)) await replicator.read(() => undefined, { what: "the version" });
    return outcome;
  }

  /** The ACL of a new version. In a public bucket, an object that was made private stays so. */
  aclOf({ acl, bucket, name }: Pick<NewObject, "acl" | "bucket" | "name">): Acl | undefined {
    const { buckets, lookup } = this.options;
    if (acl !== undefined || typeof name !== "string" || !buckets.isPublic({ bucket, name })) return acl;
    return lookup.current(bucket, name)?.details.acl === "private" ? "private" : undefined;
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
