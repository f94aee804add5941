import { setImmediate as turn } from "node:timers/promises";
import type { Upload } from "../../blobs/put.ts";
import type { Clock } from "../../core/async/clock.ts";
import { KeyedMutex } from "../../core/async/keyed-mutex.ts";
import { withinLimit } from "../../core/async/request-limit.ts";
import { checkBucket } from "../../core/bucket-name.ts";
import { CaskError, hasCode } from "../../core/errors.ts";
import type { Random } from "../../core/random.ts";
import { hasClientKey } from "../../encryption/hashes.ts";
import { checkName } from "../../metadata/object-key.ts";
import { etagOf, type FileDetails, type FileVersion, type Lock, SYSTEM_BUCKET } from "../../metadata/object-version.ts";
import { type Agreement, type Known, NO_CHANGE } from "../../metadata/replication/replicator.ts";
import type { Directory } from "../../metadata/store/metadata-store.ts";
import { NEVER_SHOWN, partPrefix, UNFINISHED } from "../../metadata/store/schema.ts";
import type { ByteRange } from "../../peer/peer.ts";
import type { Cipher } from "../../replica/cipher.ts";
import type { Encrypting } from "../encrypted-upload.ts";
import type { ContentObserver, NewFile } from "../new-object.ts";
import type { Files } from "../objects.ts";
import type { Publication } from "../uploads.ts";
import type { Sidecars } from "../versions/sidecars.ts";
import { contentOfParts, encryptedContent } from "./joined-parts.ts";
import { UploadClaims } from "./upload-claims.ts";

export const PARTS_MAX_COUNT = 10_000;
const NUMBER_DIGITS = 5;

export interface Part {
  readonly number: number;
  readonly version: FileVersion;
}

/** Parts that are read at once. Other requests go on after that. */
const STEP_COUNT = 500;

export interface NewMultipartFile
  extends Pick<
      FileDetails,
      | "type"
      | "headers"
      | "metadata"
      | "checksums"
      | "acl"
      | "tags"
      | "copyOf"
      | "isFromBackup"
      | "uploader"
      | "via"
      | "nonce"
    >,
    Lock,
    Pick<FileVersion, "bucket" | "name"> {}

interface Keyed {
  /** The key that the client has sent for the upload (SSE-C). */
  readonly clientKey?: Cipher | undefined;
  /** The parts are ciphertext, as in a backup. */
  readonly isEncrypted?: boolean | undefined;
}

export interface NewPart extends Keyed {
  readonly id: string;
  readonly number: number;
  /** It comes from a backup, so no quota refuses it. */
  readonly isRestored?: boolean;
}

export interface PartCopy extends Keyed {
  readonly id: string;
  readonly number: number;
  readonly source: FileVersion;
  readonly sourceKey?: Cipher | undefined;
  /** Null: the whole file. */
  readonly range: ByteRange | null;
  readonly observer?: ContentObserver;
}

export interface ChosenPart {
  readonly number: number;
  readonly etag: string;
}

export interface Completion extends Keyed {
  readonly id: string;
  readonly parts: readonly ChosenPart[];
  /** What the name must show: see NewFile. */
  readonly expected: string | undefined;
  /** Checks the parts and returns the file's checksums. If it rejects, the upload can go on. */
  readonly check: (parts: readonly FileVersion[]) => Promise<FileDetails["checksums"]>;
  /** For a file from a backup. Default: computed from the parts, and now. */
  readonly restored?: Pick<FileDetails, "etag" | "modifiedMs">;
  /** Default: that of `Uploads`. */
  readonly publish?: ((publication: Publication) => Promise<unknown>) | undefined;
}

export interface MultipartUploadsOptions {
  readonly directory: Directory;
  readonly files: Files;
  readonly agreement: Agreement;
  readonly clock: Clock;
  readonly random: Random;
  readonly sidecars?: Pick<Sidecars, "add">;
}

/**
 * Files that are uploaded in parts, each through any node. The blobs of the parts become those of
 * the file, so finishing an upload copies nothing.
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
    { bucket, name, ...file }: NewMultipartFile,
    reservedId?: string,
    { wish, encrypted }: Encrypting = {},
  ): Promise<string> {
    checkBucket(bucket);
    checkName(name);
    const { directory, agreement, files } = this.options;
    // Other nodes may know that the bucket encrypts.
    if (!files.keyring.isEmpty) await agreement.hear("quorum");
    if (encrypted) await files.keyChoice.assertShared(encrypted);
    const encryption = encrypted ?? (await files.keyChoice.choose(bucket, wish))?.label;
    const id = reservedId ?? directory.newId();
    const details: FileDetails = { ...file, parts: [], sha1: "", encryption, modifiedMs: directory.clock.wallMs() };
    const version = { id, bucket, name, expiresMs: null, sizeBytes: UNFINISHED, details: JSON.stringify(details) };
    await agreement.write({ needs: "nothing", store: () => directory.write("begin", version) });
    return id;
  }

  /** Returns an unfinished upload. Rejects with NOT_FOUND, or DONT_KNOW if uncertain. */
  async find(id: string): Promise<FileVersion> {
    const { directory, agreement } = this.options;
    const query = () => directory.table.version(id);
    const found = query() ?? (await agreement.read(query, { what: "the upload" }));
    if (!found) throw new CaskError("NOT_FOUND", "there is no such upload, or it has ended");
    return unfinished(found) ?? this.reportEnded(id);
  }

  /** Like `find`, but also returns an upload that was aborted: clients repeat an abort. */
  async findAbortable(id: string): Promise<FileVersion> {
    const aborted = () => this.aborted(id);
    return aborted() ?? this.find(id).catch((error: unknown) => aborted() ?? Promise.reject(error));
  }

  private aborted(id: string): FileVersion | null {
    const row = this.options.directory.table.version(id);
    return row?.sizeBytes === NEVER_SHOWN && row.bucket !== SYSTEM_BUCKET && row.details.sha1 === "" ? row : null;
  }

  /** The request that ended an upload may have failed, and its client takes NOT_FOUND for success. */
  private async reportEnded(id: string): Promise<never> {
    await (this.aborted(id) ? this.end([id]) : this.options.agreement.write(NO_CHANGE));
    throw new CaskError("NOT_FOUND", "the upload has ended");
  }

  /** Lets requests that complete the same upload wait for each other. Rejects with DONT_KNOW after a long wait. */
  async inTurn<T>(id: string, complete: () => Promise<T>): Promise<T> {
    const [begun, ended] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    void this.completing.run(id, () => {
      begun.resolve();
      return ended.promise;
    });
    try {
      await withinLimit(this.options.clock, begun.promise);
      return await complete();
    } finally {
      ended.resolve();
    }
  }

  /**
   * Returns the file of a complete upload, or null. Clients repeat a request whose result they did
   * not get, and the first one may have failed after this node noted the file.
   */
  async finished(id: string, isConditional = false): Promise<FileVersion | null> {
    const { directory, agreement } = this.options;
    const query = () => directory.table.version(id);
    // With a low quorum, uploads go on although this is uncertain.
    if (query()?.state !== "live") await agreement.read(query).catch(unlessUncertain);
    const found = query();
    if (found?.state !== "live" || found.details.parts.length === 0) return null;
    await agreement.write({ ...NO_CHANGE, quorum: isConditional ? "majority" : undefined });
    await this.endParts(id);
    return this.options.files.keyring.reveal(found);
  }

  list(bucket: string): Promise<FileVersion[]> {
    const { directory, agreement } = this.options;
    // An upload whose abort is not final yet may still become a file.
    const undecided = () => [...this.claims.claimed()].flatMap((id) => this.aborted(id) ?? []);
    return agreement.read(() => [
      ...directory.table.uploads(bucket).flatMap((version) => unfinished(version) ?? []),
      ...undecided().filter((upload) => upload.bucket === bucket),
    ]);
  }

  /** Like `parts`, but rejects with DONT_KNOW if some may be missing: clients complete an upload with them. */
  listParts(id: string, afterNumber: number, limit: number): Promise<Part[]> {
    return this.options.agreement.read(() => this.parts(id, afterNumber, limit));
  }

  async putPart(
    { id, number, isRestored, ...keyed }: NewPart,
    body: Upload,
    signal?: AbortSignal,
  ): Promise<FileVersion> {
    if (!Number.isInteger(number) || number < 1 || number > PARTS_MAX_COUNT) {
      throw new CaskError("BAD_REQUEST", `the part number must be from 1 to ${PARTS_MAX_COUNT}`);
    }
    const upload = await this.find(id);
    if (!isRestored) this.options.files.buckets.checkQuota(upload, body.sizeBytes ?? 0);
    const modifiedMs = isRestored ? this.options.directory.clock.wallMs() : undefined; // so no quota refuses it
    const bytes = { ...body, ...this.encrypting(upload, keyed) };
    return (await this.options.files.uploads.write({ ...partFile(id, number), modifiedMs }, bytes, signal)).version;
  }

  /** All parts have the key with which the upload began. */
  private encrypting(upload: FileVersion, { clientKey, isEncrypted }: Keyed): Encrypting {
    const [{ keyring, keyChoice }, { encryption }] = [this.options.files, upload.details];
    if (!encryption) keyChoice.assertOptional(upload.bucket);
    else if (isEncrypted) return { encrypted: { ...encryption, hashes: undefined } };
    return { key: keyring.keyOf(upload, clientKey) };
  }

  /** Copies a file, or a range of it, into a part. */
  async copyPart(copy: PartCopy, signal: AbortSignal): Promise<FileVersion> {
    const { id, number, source, range, observer } = copy;
    const encrypting = this.encrypting(await this.find(id), copy);
    const { files } = this.options;
    const content = copy.isEncrypted ? files.storedContent(source) : files.content(source, copy.sourceKey);
    const opened = await (range ? content.openRange(source.sizeBytes, range, signal) : content.open(signal));
    const sized = range ? { ...opened, sizeBytes: range.end - range.start + 1 } : opened;
    return (await files.writeOpened(partFile(id, number), sized, { signal, observer, ...encrypting })).version;
  }

  /** Returns the parts after a number, in order. */
  parts(id: string, afterNumber = 0, limit = PARTS_MAX_COUNT): Part[] {
    const prefix = partPrefix(id);
    const from = prefix + String(afterNumber + 1).padStart(NUMBER_DIGITS, "0");
    const { files } = this.options.directory.table.list(SYSTEM_BUCKET, { prefix, from, withParts: true, limit });
    return files.map((version) => ({ number: Number(version.name.slice(prefix.length)), version }));
  }

  /** Makes the file from these parts. Rejects with BAD_REQUEST if one of them does not exist. */
  async complete(completion: Completion): Promise<FileVersion> {
    const { directory, files } = this.options;
    const { id, expected, publish = files.uploads.publish.bind(files.uploads) } = completion;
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
      if (finished) return finished; // through another node
      if (hasEnded || directory.table.version(id)?.sizeBytes === NEVER_SHOWN) return this.reportEnded(id);
      throw error; // the client may try again
    }
    await this.endParts(id);
    const version = directory.table.version(id) as FileVersion;
    await this.options.sidecars?.add(version);
    return files.keyring.reveal(version);
  }

  /** Gives an upload the content of the chosen parts. Returns false if it has ended. */
  private async finish(
    upload: FileVersion,
    { id, parts: chosen, check, restored, expected, clientKey, isEncrypted }: Completion,
    { silent }: Known,
  ): Promise<boolean> {
    const { directory, files, random } = this.options;
    // Clients send their key with this request only if it has checksums.
    const { key } = hasClientKey(upload) && !clientKey ? {} : this.encrypting(upload, { clientKey, isEncrypted });
    const known = new Map<number, FileVersion>();
    for (let last: number | undefined = 0; last !== undefined; ) {
      const page = this.parts(id, last, STEP_COUNT);
      for (const { number, version } of page) known.set(number, version);
      last = page[STEP_COUNT - 1]?.number;
      if (last !== undefined) await turn();
    }
    const rows = chosen.flatMap(({ number }) => known.get(number) ?? []);
    const revealed = await files.keyring.revealAll(rows, clientKey);
    const parts = chosen.map(({ number, etag }, i) => {
      const part = known.has(number) && revealed[i];
      if (part && etagOf(part) === etag) return part;
      if (silent.length === 0) throw new CaskError("BAD_REQUEST", `part ${number} does not exist, or has another ETag`);
      throw new CaskError("DONT_KNOW", `nodes that did not respond may know part ${number}: ${silent.join(", ")}`);
    });
    const sizeBytes = parts.reduce((sum, part) => sum + part.sizeBytes, 0);
    if (!restored) files.buckets.checkQuota(upload, sizeBytes);
    const { checksums: uploadChecksums, ...kept } = upload.details;
    const checksums = await check(parts);
    if (parts.length > STEP_COUNT) await turn();
    await this.claims.claim(id, expected !== undefined);
    const { bucket, name } = upload;
    const content = contentOfParts(parts, checksums, restored?.etag);
    const details: UploadDetails = {
      ...kept,
      ...(uploadChecksums ? { uploadChecksums } : {}),
      ...(kept.encryption ? encryptedContent(content, rows, key, random) : content),
      modifiedMs: restored?.modifiedMs ?? files.uploads.modifiedMs(bucket),
      deletion: directory.table.knownDeletion(bucket, name),
      acl: files.uploads.aclOf({ acl: kept.acl, bucket, name }),
    };
    return directory.write("finish", id, { sizeBytes, details: JSON.stringify(details), expiresMs: null });
  }

  /** In steps, because other uploads wait for each. */
  private async endParts(id: string): Promise<void> {
    while (!(await this.options.directory.write("endParts", id)));
  }

  /**
   * Resolves if the upload never becomes a file, also if it was aborted before. Rejects with NOT_FOUND if it has become
   * one, and with DONT_KNOW or TOO_FEW_COPIES if that is uncertain.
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

  /** Returns false if one of the uploads has become a file. Either result is final and settled. */
  private async end(ids: readonly string[]): Promise<boolean> {
    const { directory, agreement } = this.options;
    const abandon = async () => {
      for (const id of ids) await directory.write("abandon", id);
    };
    await agreement.write({ needs: "nothing", store: abandon });
    await this.claims.outlast(ids);
    for (const id of ids) await this.endParts(id); // and the claims, so not earlier
    const areAborted = ids.every((id) => this.aborted(id));
    await agreement.write(NO_CHANGE);
    return areAborted;
  }
}

function unlessUncertain(error: unknown): void {
  if (!hasCode(error, "DONT_KNOW")) throw error;
}

function partFile(id: string, number: number): NewFile {
  const name = partPrefix(id) + String(number).padStart(NUMBER_DIGITS, "0");
  return { bucket: SYSTEM_BUCKET, name, type: null, headers: {}, metadata: {}, expiresMs: null };
}

interface UploadDetails extends FileDetails {
  /** How the client wants checksums to be made, while `checksums` has those of the file. */
  readonly uploadChecksums?: FileDetails["checksums"];
}

/**
 * Returns an upload in parts without a file, or null. It may have got its content already, when the
 * change of its name failed.
 */
function unfinished(version: FileVersion | null): FileVersion | null {
  if (version?.state !== "open") return null;
  if (version.sizeBytes === UNFINISHED) return version;
  const { uploadChecksums, checksums: _ofFile, etag: _ofParts, ...kept }: UploadDetails = version.details;
  if (kept.sha1 !== "") return null; // an upload without parts
  const details = { ...kept, parts: [], ...(uploadChecksums ? { checksums: uploadChecksums } : {}) };
  return { ...version, sizeBytes: UNFINISHED, details };
}
