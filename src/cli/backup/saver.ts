import { pathTo } from "../../api/schemas/routes.ts";
import type { Cask } from "../../client/cask-on-node.ts";
import type { NodeRequest } from "../../client/node-requests.ts";
import { inOrder } from "../../core/async/concurrently.ts";
import { Semaphore } from "../../core/async/semaphore.ts";
import type { CaskError } from "../../core/errors.ts";
import { hexOf, type Key, keyOfHex } from "../../core/key.ts";
import { WHOLE_BLOB_MAX_BYTES } from "../../core/limits.ts";
import { memorySizes } from "../../core/memory/budget.ts";
import { KeyTable } from "../../dht/storage/key-table.ts";
import type { ObjectPart } from "../../model/metadata/object-version.ts";
import { kindOfSize } from "../../model/metadata/store/format/codec.ts";
import { Backlog } from "./backlog.ts";
import type { ChangeLine } from "./changes/change-file.ts";
import type { SavedVersions } from "./changes/saved-versions.ts";
import { ContentHashes, partKeyOf } from "./content-hashes.ts";
import { type Contents, isUnreadable } from "./contents.ts";
import type { Saved, SavedBlob, SavedData, SavedMarker, SavedNoncurrent } from "./lines.ts";
import { isListedVersion, type Listed, type ListedObject } from "./listing.ts";
import { hashPart, resumedDownload } from "./part-download.ts";
import { savedFormOf, savedVersionOf } from "./restoring/listed-objects.ts";
import { Totals } from "./snapshots/comparison.ts";
import { weightOfSize } from "./transfer-weight.ts";

/** Limits the concurrent transfers of objects, or of standalone blobs. */
const CONCURRENCY = 32;
/** Limits the concurrent part transfers of one object. */
const PARTS_CONCURRENCY = 4;

export interface SaverOptions {
  readonly cask: Cask;
  readonly signal?: AbortSignal | undefined;
  /** Called with the bytes that were sent until now. */
  readonly onProgress?: (bytes: number) => void;
  /** Called for each object or blob that could not be read, and is left out. */
  readonly onProblem: (problem: string) => void;
  /** Is kept up to date, at the cost of one more pass over the listing. */
  readonly backlog?: Backlog | undefined;
}

/** What earlier backups have found out. */
interface Earlier {
  /** Learns the hashes of this backup too. */
  readonly hashes: ContentHashes;
  readonly savedVersions?: SavedVersions;
}

/** Sends the contents that a listing names to the target, and turns the listing into the lines of a backup. */
export class Saver {
  readonly contents: Contents;
  readonly totals = new Totals();
  /** The number of versions whose data could not be read. */
  unreadableVersions = 0;
  readonly unreadableBlobs = new KeyTable();
  private readonly options: SaverOptions;
  private readonly earlier: Earlier;
  private readonly backlog: Backlog;
  private readonly largeTransfers = new Semaphore(
    "large parts",
    memorySizes().backupTransferCount,
    CONCURRENCY * PARTS_CONCURRENCY,
  );
  private problems = 0;

  constructor(options: SaverOptions, contents: Contents, earlier: Earlier = { hashes: new ContentHashes() }) {
    this.options = options;
    this.contents = contents;
    this.earlier = earlier;
    this.backlog = options.backlog ?? new Backlog();
  }

  result() {
    const { totals, contents, problems } = this;
    return {
      files: totals.files,
      ...(totals.old > 0 && { old: totals.old }),
      blobs: totals.blobs.count,
      problems,
      sent: contents.sentCount,
      sentBytes: contents.sentBytes,
    };
  }

  /** Yields the lines of the snapshot, each only after the target has stored its contents. */
  async *saveAll(metadata: AsyncIterable<Listed>, blobs: KeyTable): AsyncGenerator<Saved> {
    for await (const saved of this.saveMetadata(metadata, blobs)) {
      if (saved === "unreadable" || saved.kind === "changedKey") continue;
      this.totals.add(saved);
      yield saved;
    }
    yield* this.saveBlobs(blobs);
  }

  /** Yields a line for each standalone blob among these hashes, after the target has stored it. */
  async *saveBlobs(blobs: KeyTable): AsyncGenerator<SavedBlob> {
    this.backlog.blobs = blobs.count;
    for await (const key of inOrder(blobs.keys(), CONCURRENCY, (each) => this.saveBlob(each))) {
      this.options.signal?.throwIfAborted();
      this.backlog.blobs--;
      if (key === null) continue;
      const saved = { kind: "blob", blob: hexOf(key) } as const;
      this.totals.add(saved);
      yield saved;
      this.options.onProgress?.(this.contents.sentBytes);
    }
  }

  /**
   * Yields the lines of a change file. An object key with an unreadable version is left out, and so keeps its earlier
   * lines.
   */
  async *saveChanges(changes: AsyncIterable<Listed>): AsyncGenerator<ChangeLine> {
    let group: ChangeLine[] | null = [];
    for await (const saved of this.saveMetadata(changes)) {
      if (saved === "unreadable") {
        group = null;
      } else if (saved.kind === "changedKey" || saved.kind === "ban") {
        yield* group ?? [];
        group = [saved];
      } else {
        this.totals.add(saved);
        group?.push(saved);
      }
    }
    yield* group ?? [];
  }

  private async *saveMetadata(
    metadata: AsyncIterable<Listed>,
    blobs?: KeyTable,
  ): AsyncGenerator<ChangeLine | "unreadable"> {
    if (this.options.backlog) this.backlog.bytes = await this.unsavedBytesIn(metadata);
    const versioned = new Set<string>();
    const work = async (line: Listed): Promise<ChangeLine | "unreadable" | null> => {
      if (line.kind === "position") return null;
      if (line.kind === "accessKey" || line.kind === "policy" || line.kind === "changedKey") return line;
      if (line.kind === "ban") {
        blobs?.delete(keyOfHex(line.ban)); // its replicas may not all be gone yet
        return line;
      }
      if (line.kind === "bucket") {
        if (line.settings.versioning) versioned.add(line.bucket);
        const { hasSettings: _hasSettings, ...saved } = line;
        return saved;
      }
      if (line.kind === "noncurrent") return (await this.saveNoncurrent(line.file, blobs)) ?? "unreadable";
      const saved = await this.saveObject(line.file, blobs);
      if (!saved) return "unreadable";
      const version = savedVersionOf(line.file);
      const hasVersion = versioned.has(line.file.bucket) || line.file.details.isVersioned;
      return { kind: "current", ...saved, ...(hasVersion ? { version } : { placement: version }) };
    };
    const weightOf = (line: Listed) => weightOfSize(isListedVersion(line) ? Math.max(0, line.file.sizeBytes) : 0);
    for await (const saved of inOrder(metadata, CONCURRENCY, work, weightOf)) {
      this.options.signal?.throwIfAborted();
      if (saved === "unreadable") this.unreadableVersions++;
      if (saved) yield saved;
      this.options.onProgress?.(this.contents.sentBytes);
    }
  }

  private async unsavedBytesIn(metadata: AsyncIterable<Listed>): Promise<number> {
    let bytes = 0;
    for await (const line of metadata) {
      if (!isListedVersion(line) || this.earlier.savedVersions?.has(line.file)) continue;
      for (const { sizeBytes } of line.file.details.parts) bytes += sizeBytes;
    }
    return bytes;
  }

  private async saveNoncurrent(listed: ListedObject, blobs?: KeyTable): Promise<SavedNoncurrent | SavedMarker | null> {
    const { id, bucket, name } = listed;
    const version = savedVersionOf(listed);
    if (kindOfSize(listed.sizeBytes) === "deleteMarker")
      return { kind: "deleteMarker", file: { bucket, name }, id, version };
    const saved = await this.saveObject(listed, blobs, ` (version ${id})`);
    return saved && { kind: "noncurrent", ...saved, version };
  }

  /** Returns null if the bytes can't be read. Removes the blobs of the object from `blobs`. */
  private async saveObject(object: ListedObject, blobs?: KeyTable, detail = ""): Promise<SavedData | null> {
    const { id, bucket, name, details } = object;
    for (const { key } of details.parts) blobs?.delete(key);
    try {
      const save = ([index, part]: [number, ObjectPart]) => {
        const work = () => this.savePart(object, part, partKeyOf(id, details, index));
        return weightOfSize(part.sizeBytes) > 1 ? this.largeTransfers.run(work) : work();
      };
      const contents: SavedData["contents"][number][] = [];
      for await (const content of inOrder(details.parts.entries(), PARTS_CONCURRENCY, save)) contents.push(content);
      return { file: savedFormOf(object), id, contents };
    } catch (error) {
      this.reportUnreadable(`${bucket}/${name}${detail}`, error);
      return null;
    }
  }

  private async savePart(object: ListedObject, part: ObjectPart, partKey: Key): Promise<SavedData["contents"][number]> {
    const { hashes, savedVersions } = this.earlier;
    const { sizeBytes } = part;
    const known = hashes.get(partKey);
    const isSaved = savedVersions?.has(object) ?? false;
    if (known && isSaved) return [known, sizeBytes];
    if (known && (await this.contents.confirm(known))) {
      this.backlog.bytes -= sizeBytes;
      return [known, sizeBytes];
    }
    if (isSaved) this.backlog.bytes += sizeBytes; // `unsavedBytesIn` has left it out
    const { sha256, read } = await hashPart(this.options, object.details, part);
    await this.send(sha256, sizeBytes, read);
    hashes.set(partKey, sha256);
    return [sha256, sizeBytes];
  }

  private send(hash: string, sizeBytes: number, read: () => Promise<AsyncIterable<Uint8Array>>): Promise<void> {
    return this.backlog.track(sizeBytes, (counted) =>
      this.contents.add(hash, sizeBytes, async () => counted(await read())),
    );
  }

  /** Returns null for blobs that belong to objects which were replaced or deleted. */
  private async saveBlob(key: Key, mayBeLarge = false): Promise<Key | null> {
    if (this.contents.has(hexOf(key))) return key;
    try {
      const request = (range: Pick<NodeRequest, "headers">) =>
        this.options.cask.requests.send(pathTo("backup-content", key), range);
      const response = await request({});
      // An archived content may be the last copy of a lost blob, so pruning must keep it.
      if (!response) return this.contents.isArchived(hexOf(key)) ? key : null;
      const sizeBytes = Number(response.headers.get("content-length") ?? 0);
      if (sizeBytes > WHOLE_BLOB_MAX_BYTES && !mayBeLarge) {
        // The node closes a download that stalls, so cancel this one, and request the blob again when it has its turn.
        await response.body?.cancel();
        return await this.largeTransfers.run(() => this.saveBlob(key, true));
      }
      this.backlog.bytes += sizeBytes;
      const send = () => this.send(hexOf(key), sizeBytes, async () => resumedDownload(key, response, request));
      const needsTurn = weightOfSize(sizeBytes) > 1 && !mayBeLarge;
      await (needsTurn ? this.largeTransfers.run(send) : send()).finally(() => discardUnread(response));
      return key;
    } catch (error) {
      this.reportUnreadable(key, error);
      this.unreadableBlobs.insert(key);
      return null;
    }
  }

  /** Throws the error unless it concerns only this object. */
  private reportUnreadable(what: string, error: unknown): void {
    if (!isUnreadable(error)) throw error;
    this.problems++;
    this.options.onProblem(`${what}: ${(error as CaskError).message}`);
  }
}

/** A content is not read if the target has it already, or is down. */
async function discardUnread(response: Response): Promise<void> {
  if (response.bodyUsed === false) await response.body?.cancel().catch(() => undefined);
}
