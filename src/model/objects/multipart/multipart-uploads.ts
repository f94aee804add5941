import { setImmediate as turn } from "node:timers/promises";
import { KeyedMutex } from "../../../core/async/keyed-mutex.ts";
import { inTurn } from "../../../core/async/request-limit.ts";
import { checkBucket } from "../../../core/bucket-name.ts";
import { CaskError, hasCode, ignoring } from "../../../core/errors.ts";
import { asTransfer } from "../../../core/memory/transfers.ts";
import type { Upload } from "../../../dht/blobs/put.ts";
import type { ByteRange } from "../../../dht/peer/peer.ts";
import type { Cipher } from "../../encryption/cipher.ts";
import { hasCustomerKey } from "../../encryption/hashes.ts";
import { partsOf } from "../../metadata/internal-objects.ts";
import { checkObjectKey, keyAfter } from "../../metadata/object-key.ts";
import {
  type AbortedUpload,
  etagOf,
  isInternal,
  isLiveObject,
  type MetadataRow,
  type MultipartUpload,
  type ObjectDetails,
  type ObjectVersion,
  type UnfinishedUpload,
} from "../../metadata/object-version.ts";
import { type Known, NO_CHANGE } from "../../metadata/replication/replicator.ts";
import { fencedOff } from "../../metadata/store/bucket-fence.ts";
import { encodeDetails, encodeUnfinishedUpload } from "../../metadata/store/format/codec.ts";
import { compareKeys, type UploadCursor } from "../../metadata/store/lists.ts";
import { allUploads } from "../../metadata/store/steps.ts";
import type { Expected } from "../conditional-writes.ts";
import type { EncryptionOptions } from "../encrypted-upload.ts";
import type { ContentObserver, NewObject, UploadAttributes } from "../new-object.ts";
import type { Objects } from "../objects.ts";
import type { Uses } from "../services.ts";
import type { PublishRequest } from "../uploads.ts";
import type { Sidecars } from "../versions/sidecars.ts";
import { contentOfParts, encryptedContent } from "./joined-parts.ts";
import { UploadClaims } from "./upload-claims.ts";

export const PARTS_MAX_COUNT = 10_000;
const NUMBER_DIGITS = 5;

export interface UploadsQuery {
  readonly prefix?: string;
  /** One upload is enough for each common prefix, so the others may be left out. */
  readonly delimiter?: string;
  readonly after?: UploadCursor;
  readonly limit?: number;
  readonly isVisible?: (upload: MultipartUpload) => boolean;
  readonly signal?: AbortSignal;
}

export interface Part {
  readonly number: number;
  readonly version: ObjectVersion;
}

/** How many parts are read before yielding to other requests. */
const STEP_COUNT = 500;

export type NewMultipartUpload = UploadAttributes &
  Pick<ObjectDetails, "checksums"> &
  Pick<ObjectVersion, "bucket" | "name">;

interface PartEncryption {
  /** The upload's customer-provided key (SSE-C). */
  readonly customerKey?: Cipher | undefined;
  /** The parts are ciphertext, as in a backup. */
  readonly isEncrypted?: boolean | undefined;
}

export interface NewPart extends PartEncryption {
  readonly id: string;
  readonly number: number;
  /** Whether the part comes from a backup, so that no quota refuses it. */
  readonly isRestored?: boolean;
}

export interface PartCopy extends Omit<NewPart, "isRestored"> {
  readonly source: ObjectVersion;
  readonly sourceKey?: Cipher | undefined;
  /** The bytes to copy, or null for the whole object. */
  readonly range: ByteRange | null;
  readonly observer?: ContentObserver;
}

export interface ChosenPart {
  readonly number: number;
  readonly etag: string;
}

export interface Completion extends PartEncryption {
  readonly id: string;
  readonly parts: readonly ChosenPart[];
  /** Makes the completion conditional on the current version. */
  readonly expected: Expected | undefined;
  /** Checks the parts and returns the object's checksums. If it rejects, the upload can go on. */
  readonly check: (parts: readonly ObjectVersion[]) => Promise<ObjectDetails["checksums"]>;
  /** The original ETag and modification time of an object from a backup. */
  readonly restored?: Pick<ObjectDetails, "etag" | "modifiedMs">;
  /** Publishes the completed upload. The default is `Uploads.publish`. */
  readonly publish?: ((publication: PublishRequest) => Promise<unknown>) | undefined;
}

export interface MultipartUploadsOptions extends Uses<"metastore" | "replicator" | "clock" | "random"> {
  readonly objects: Objects;
  readonly sidecars?: Pick<Sidecars, "add">;
}

/**
 * Multipart uploads. Each part may arrive through any node. The blobs of the parts become those of the object, so
 * completing an upload copies nothing.
 */
export class MultipartUploads {
  private readonly completing = new KeyedMutex();
  private readonly options: MultipartUploadsOptions;
  private readonly claims: UploadClaims;

  constructor(options: MultipartUploadsOptions) {
    this.options = options;
    this.claims = new UploadClaims(options);
  }

  /** Returns the id of the upload. Only a restore chooses it. */
  async begin(
    { bucket, name, ...object }: NewMultipartUpload,
    reservedId?: string,
    { requested, encrypted }: EncryptionOptions = {},
  ): Promise<string> {
    checkBucket(bucket);
    checkObjectKey(name);
    const { metastore, replicator, objects } = this.options;
    await replicator.awaitSettings();
    // Wait for peers: default encryption may have just been enabled through another node.
    if (!objects.keyring.isEmpty) await replicator.pull("quorum");
    if (encrypted) await objects.keySelector.assertShared(encrypted);
    const encryption = encrypted ?? (await objects.keySelector.choose(bucket, requested))?.label;
    const id = reservedId ?? metastore.newId();
    const modifiedMs = metastore.clock.wallMs();
    const follows = objects.uploads.followed(bucket);
    const details: ObjectDetails = { ...object, parts: [], sha1: "", encryption, modifiedMs, follows };
    const version = encodeUnfinishedUpload({ id, bucket, name }, details);
    const store = async () => {
      await metastore.write("begin", version);
      // The deletion of the bucket aborts the uploads that come before its fence. A restored upload has an old id.
      if (reservedId !== undefined || !metastore.table.isFencedOff(version, metastore.clock.wallMs())) return;
      await metastore.write("abandon", id);
      throw fencedOff(bucket);
    };
    await replicator.write({ needs: "nothing", store });
    return id;
  }

  /**
   * Returns an unfinished upload. Rejects with NOT_FOUND, or DONT_KNOW if uncertain. It asks no peer about an upload
   * that this node knows, although another node may have ended it. So each operation calls it again after its read
   * barrier.
   */
  async find(id: string): Promise<UnfinishedUpload> {
    const { metastore, replicator } = this.options;
    const query = () => metastore.table.version(id);
    const found = query() ?? (await replicator.read(query, { what: "the upload" }));
    if (!found) throw new CaskError("NOT_FOUND", "there is no such upload, or it has ended");
    return unfinished(found) ?? this.reportEnded(id);
  }

  /** Returns an unfinished or an aborted upload, because clients repeat an abort. */
  async findAbortable(id: string): Promise<MultipartUpload> {
    const aborted = () => this.aborted(id);
    return aborted() ?? this.find(id).catch((error: unknown) => aborted() ?? Promise.reject(error));
  }

  private aborted(id: string): AbortedUpload | null {
    const row = this.options.metastore.table.version(id);
    return row?.kind === "abortedUpload" && !isInternal(row) && row.details.sha1 === "" ? row : null;
  }

  /** Replicates the upload's end first: the request that ended it may have failed, and NOT_FOUND reads as success. */
  private async reportEnded(id: string): Promise<never> {
    await (this.aborted(id) ? this.end([id]) : this.options.replicator.write(NO_CHANGE));
    throw new CaskError("NOT_FOUND", "the upload has ended");
  }

  /** Lets requests that complete the same upload wait for each other. Rejects with DONT_KNOW after a long wait. */
  inTurn<T>(id: string, complete: () => Promise<T>): Promise<T> {
    return inTurn(this.options.clock, this.completing, id, complete);
  }

  /**
   * Returns the object of a completed upload, or null. It finishes the replication, because the client may be retrying
   * a request that failed after this node published the object.
   */
  async finished(id: string, isConditional = false): Promise<ObjectVersion | null> {
    const { metastore, replicator } = this.options;
    const query = () => metastore.table.version(id);
    // With a low quorum, uploads go on although this is uncertain.
    await replicator.read(query).catch(ignoring("DONT_KNOW"));
    const found = query();
    if (!isLiveObject(found) || found.details.parts.length === 0) return null;
    await replicator.write({ ...NO_CHANGE, quorum: isConditional ? "majority" : undefined });
    await this.endParts(id);
    return this.options.objects.keyring.reveal(found);
  }

  /** Lists uploads by object key, then by id. It may return more than `limit`, but only the first ones have no gaps. */
  list(bucket: string, query: UploadsQuery = {}): Promise<MultipartUpload[]> {
    const { prefix = "", after = { name: "", id: "" }, isVisible = () => true } = query;
    const cursor = compareKeys(after.name, prefix) < 0 ? { name: prefix, id: "" } : after;
    return this.options.replicator.read(async () => {
      const open = await this.listOpen(bucket, { ...query, after: cursor });
      // An upload whose abort is not final yet may still become an object.
      const undecided = [...this.claims.claimed()]
        .flatMap((id) => this.aborted(id) ?? [])
        .filter((upload) => upload.bucket === bucket && upload.name.startsWith(prefix))
        .filter((upload) => compareUploads(upload, cursor) > 0 && isVisible(upload))
        .filter((upload) => !open.some(({ id }) => id === upload.id));
      return [...open, ...undecided].sort(compareUploads);
    });
  }

  private async listOpen(bucket: string, query: UploadsQuery): Promise<MultipartUpload[]> {
    const { metastore } = this.options;
    const { prefix = "", delimiter = "", limit = Number.POSITIVE_INFINITY, isVisible = () => true } = query;
    const pacer = metastore.pacer(query.signal);
    const found: MultipartUpload[] = [];
    let rows = allUploads(metastore, pacer, bucket, query.after);
    while (found.length < limit) {
      const { done, value: row } = await rows.next();
      if (done || !row.name.startsWith(prefix)) break;
      const upload = unfinished(row);
      if (!upload || !isVisible(upload)) continue;
      found.push(upload);
      if (delimiter !== "" && upload.name.includes(delimiter, prefix.length)) {
        rows = allUploads(metastore, pacer, bucket, { name: keyAfter(upload.name, prefix, delimiter), id: "" });
      }
    }
    return found;
  }

  /** Lists parts for a client. Rejects with DONT_KNOW if some may be missing: clients complete an upload with them. */
  listParts(id: string, afterNumber: number, limit: number): Promise<Part[]> {
    return this.options.replicator.read(() => this.partsUnguarded(id, afterNumber, limit));
  }

  async putPart(
    { id, number, isRestored, ...keyed }: NewPart,
    body: Upload,
    signal?: AbortSignal,
  ): Promise<ObjectVersion> {
    if (!Number.isInteger(number) || number < 1 || number > PARTS_MAX_COUNT) {
      throw new CaskError("BAD_REQUEST", `the part number must be from 1 to ${PARTS_MAX_COUNT}`);
    }
    const upload = await this.find(id);
    if (!isRestored) this.options.objects.buckets.assertIntact(upload.bucket); // or its quota is unknown
    const modifiedMs = isRestored ? this.options.metastore.clock.wallMs() : undefined; // so no quota refuses it
    const bytes = { ...body, ...this.encrypting(upload, keyed) };
    return (await this.options.objects.uploads.write({ ...this.partObject(id, number), modifiedMs }, bytes, signal))
      .version;
  }

  private partObject(id: string, number: number): NewObject {
    const location = partsOf(id).at(String(number).padStart(NUMBER_DIGITS, "0"));
    const afterBarrier = () => this.find(id);
    return { ...location, type: null, headers: {}, metadata: {}, expiresMs: null, afterBarrier };
  }

  /** All parts use the encryption key with which the upload began. */
  private encrypting(upload: UnfinishedUpload, { customerKey, isEncrypted }: PartEncryption): EncryptionOptions {
    const { keyring, keySelector } = this.options.objects;
    const { encryption } = upload.details;
    if (!encryption) keySelector.assertOptional(upload.bucket);
    else if (isEncrypted) return { encrypted: { ...encryption, hashes: undefined } };
    return { key: keyring.keyOf(upload, customerKey) };
  }

  /** Copies an object, or a range of it, into a part. */
  async copyPart(copy: PartCopy, signal: AbortSignal): Promise<ObjectVersion> {
    const { id, number, source, range, observer } = copy;
    const encrypting = this.encrypting(await this.find(id), copy);
    const { objects } = this.options;
    const content = copy.isEncrypted ? objects.storedContent(source) : objects.content(source, copy.sourceKey);
    return asTransfer(source.sizeBytes, async () => {
      const opened = await (range ? content.openRange(source.sizeBytes, range, signal) : content.open(signal));
      const sized = range ? { ...opened, sizeBytes: range.end - range.start + 1 } : opened;
      return (await objects.writeOpened(this.partObject(id, number), sized, { signal, observer, ...encrypting }))
        .version;
    });
  }

  /** Returns the parts after a number, in order. */
  partsUnguarded(id: string, afterNumber = 0, limit = PARTS_MAX_COUNT): Part[] {
    const { bucket, prefix } = partsOf(id);
    const from = prefix + String(afterNumber + 1).padStart(NUMBER_DIGITS, "0");
    const { files } = this.options.metastore.table.list(bucket, { prefix, from, withParts: true, limit });
    return files.map((version) => ({ number: Number(version.name.slice(prefix.length)), version }));
  }

  /** Makes the object from these parts. Rejects with BAD_REQUEST if one of them does not exist. */
  async complete(completion: Completion): Promise<ObjectVersion> {
    const { metastore, objects } = this.options;
    const { id, expected, publish = objects.uploads.publish.bind(objects.uploads) } = completion;
    let hasEnded = false;
    const upload = async (known: Known) => {
      const found = await this.find(id);
      hasEnded = !(await this.finish(found, completion, known));
      if (hasEnded) throw new CaskError("NOT_FOUND", "the upload has ended");
      return { id, bucket: found.bucket, name: found.name };
    };
    try {
      await publish({ expected, upload });
    } catch (error) {
      const finished = hasCode(error, "NOT_FOUND") && (await this.finished(id, expected !== undefined));
      if (finished) return finished; // through a peer
      if (hasEnded || this.aborted(id)) return this.reportEnded(id);
      throw error; // the client may try again
    }
    await this.endParts(id);
    const version = metastore.table.version(id) as ObjectVersion;
    await this.options.sidecars?.add(version);
    return objects.keyring.reveal(version);
  }

  /** Gives an upload the content of the chosen parts. Returns false if it has ended. */
  private async finish(
    upload: UnfinishedUpload,
    { id, parts: chosen, check, restored, expected, customerKey, isEncrypted }: Completion,
    { silent }: Known,
  ): Promise<boolean> {
    const { metastore, objects, random } = this.options;
    // A deletion aborts the uploads that it knows. This one may have begun while the deleting node was down.
    const follows = upload.details.follows ?? objects.uploads.followed(upload.bucket);
    if (objects.buckets.deleted.hasUnseen(upload.bucket, follows))
      throw new CaskError("NOT_FOUND", "the bucket was deleted during the upload: begin a new upload");
    // Clients send their SSE-C key with this request only if it has checksums.
    const { key } = hasCustomerKey(upload) && !customerKey ? {} : this.encrypting(upload, { customerKey, isEncrypted });
    const chosenNumbers = new Set(chosen.map(({ number }) => number));
    const known = new Map<number, ObjectVersion>();
    for (let last: number | undefined = 0; last !== undefined;) {
      const page = this.partsUnguarded(id, last, STEP_COUNT);
      for (const { number, version } of page) if (chosenNumbers.has(number)) known.set(number, version);
      last = page[STEP_COUNT - 1]?.number;
      if (last !== undefined) await turn();
    }
    const rows = chosen.flatMap(({ number }) => known.get(number) ?? []);
    const revealed = await objects.keyring.revealAll(rows, customerKey);
    const parts = chosen.map(({ number, etag }, i) => {
      const part = known.has(number) && revealed[i];
      if (part && etagOf(part) === etag) return part;
      if (silent.length === 0) throw new CaskError("BAD_REQUEST", `part ${number} does not exist, or has another ETag`);
      throw new CaskError("DONT_KNOW", `nodes that did not respond may know part ${number}: ${silent.join(", ")}`);
    });
    const sizeBytes = parts.reduce((sum, part) => sum + part.sizeBytes, 0);
    if (!restored) objects.buckets.checkQuota(upload, sizeBytes);
    const { checksums: uploadChecksums, ...attributes } = upload.details;
    const checksums = await check(parts);
    if (parts.length > STEP_COUNT) await turn();
    await this.claims.claim(id, expected !== undefined);
    const { bucket, name } = upload;
    const content = contentOfParts(parts, checksums, restored?.etag);
    const details: UploadDetails = {
      ...attributes,
      sha1: "",
      ...(uploadChecksums ? { uploadChecksums } : {}),
      ...(attributes.encryption ? encryptedContent(content, rows, key, random) : content),
      modifiedMs: restored?.modifiedMs ?? objects.uploads.modifiedMs(bucket),
      deletion: metastore.table.knownDeletion(bucket, name),
      follows,
      ...objects.uploads.aclOf({ acl: attributes.acl, bucket, name, expected }, { silent }),
    };
    return metastore.write("finish", id, { sizeBytes, details: encodeDetails(details), expiresMs: null });
  }

  /** Works in batches, because other uploads wait for each transaction. */
  private async endParts(id: string): Promise<void> {
    while (!(await this.options.metastore.write("endParts", id)));
  }

  /**
   * Resolves if the upload never becomes an object, also if it was aborted before. Rejects with NOT_FOUND if it has
   * become one, and with DONT_KNOW or TOO_FEW_COPIES if that is uncertain.
   */
  async abort(id: string): Promise<void> {
    await this.findAbortable(id);
    if (!(await this.end([id]))) throw new CaskError("NOT_FOUND", "the upload has ended");
  }

  /** Ends the unfinished uploads of a bucket that is deleted. */
  async abortAll(bucket: string): Promise<void> {
    const ids = (await this.list(bucket)).map(({ id }) => id);
    if (ids.length === 0 || (await this.end(ids))) return;
    throw new CaskError("DONT_KNOW", `an upload to ${bucket} was completed meanwhile: try again`);
  }

  /** Returns false if one of the uploads has become an object. Either result is final and settled. */
  private async end(ids: readonly string[]): Promise<boolean> {
    const { metastore, replicator } = this.options;
    const abandon = async () => {
      for (const id of ids) await metastore.write("abandon", id);
    };
    await replicator.write({ needs: "nothing", store: abandon });
    await this.claims.outlast(ids);
    for (const id of ids) await this.endParts(id); // this also ends the claims, so it comes last
    const areAborted = ids.every((id) => this.aborted(id));
    await replicator.write(NO_CHANGE);
    return areAborted;
  }
}

function compareUploads(a: UploadCursor, b: UploadCursor): number {
  return compareKeys(a.name, b.name) || compareKeys(a.id, b.id);
}

interface UploadDetails extends ObjectDetails {
  /** How the client wants checksums to be made, while `checksums` has those of the object. */
  readonly uploadChecksums?: ObjectDetails["checksums"];
}

/** Returns a version as a pending multipart upload, or null. Drops any content that a failed completion left. */
function unfinished(version: MetadataRow | null): UnfinishedUpload | null {
  if (version?.state !== "open") return null;
  if (version.kind === "unfinishedUpload") return version;
  if (version.kind !== "object") return null;
  const { uploadChecksums, checksums: _ofObject, etag: _ofParts, ...attributes }: UploadDetails = version.details;
  if (attributes.sha1 !== "") return null; // not a multipart upload
  const details = { ...attributes, parts: [], ...(uploadChecksums ? { checksums: uploadChecksums } : {}) };
  const { id, bucket, name, changedMs } = version;
  return { kind: "unfinishedUpload", id, bucket, name, state: "open", changedMs, details };
}
