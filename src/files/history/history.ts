import { setImmediate as turn } from "node:timers/promises";
import { CaskError, hasCode, messageOf } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import type { VersionChange } from "../../peer/directory-protocol.ts";
import type { Agreement } from "../agreement/agreement.ts";
import type { Buckets } from "../buckets.ts";
import type { Directory } from "../directory/directory.ts";
import type { ChangedFile } from "../directory/history/past.ts";
import type { ListedVersion, VersionsOptions } from "../directory/history/versions.ts";
import type { Listing } from "../directory/lists.ts";
import { PURGED_FILES } from "../directory/schema.ts";
import { Expiry } from "../expiry.ts";
import { type FileVersion, isMarker, SYSTEM_BUCKET } from "../file-version.ts";
import { inSteps, type ListQuery } from "../lookup.ts";
import { checkBucket } from "../names.ts";
import { RestoredVersions } from "./restored-versions.ts";

const PAGE_COUNT = 200;

/** In a burst of changes of one name, their times run ahead of the clock. */
const AHEAD_MAX_MS = 1_000;

export interface HistoryOptions {
  readonly directory: Directory;
  readonly buckets: Buckets;
  readonly agreement: Pick<Agreement, "read" | "write" | "decide">;
  /** CASK_FILES_KEEP. */
  readonly keepMs: number;
  /** Called when bytes must be removed now. */
  readonly onRemoval: () => void;
}

export type VersionsQuery = ListQuery & Pick<VersionsOptions, "below" | "withEnded">;

type Version = Pick<FileVersion, "bucket" | "name" | "id">;

/** The versions of names, and what names showed earlier. No answer is stale: each may reject with DONT_KNOW. */
export class History {
  readonly restored: RestoredVersions;
  private readonly options: HistoryOptions;
  private readonly expiry: Expiry;

  constructor(options: HistoryOptions) {
    this.options = options;
    this.restored = new RestoredVersions(options);
    this.expiry = new Expiry(options.buckets, options.directory.clock);
  }

  /** Returns a version that S3 lists, or null. The id may be `null`, and the version a delete marker. */
  find({ bucket, name, id }: Version): Promise<FileVersion | null> {
    const { directory, buckets } = this.options;
    return this.read({ bucket, name }, () => {
      const found = id === "null" ? directory.table.nullVersion(bucket, name) : directory.table.version(id);
      if (found?.state !== "live" || found.bucket !== bucket || found.name !== name) return null;
      if (id !== "null") return found.details.isVersioned ? found : null;
      return buckets.hasVersioning(bucket) || !this.expiry.isOver(found) ? found : null;
    });
  }

  /** Returns a version by the id of its row, also if it has ended. Rejects with NOT_FOUND unless its bytes are kept. */
  async findKept({ bucket, name, id }: Version): Promise<FileVersion> {
    const { directory } = this.options;
    const found = await this.read({ bucket, name }, () => directory.table.version(id));
    const isFile = found?.bucket === bucket && found.name === name && found.state !== "open" && found.sizeBytes >= 0;
    if (isFile && !found.details.parts.some(({ key }) => directory.isDeleted(key))) return found;
    throw new CaskError("NOT_FOUND", "the file has no such version, or its bytes are not kept any more");
  }

  /** Returns what a name showed at a time. Rejects with NOT_FOUND. */
  async findAt(bucket: string, name: string, atMs: number): Promise<FileVersion> {
    const step = () =>
      this.options.directory.table.listAt(bucket, { ...this.at(atMs), prefix: name, limit: 1, withParts: true });
    const [found] = (await this.read({ bucket, name }, step)).files;
    if (found?.name === name) return found;
    const why = atMs < this.keptSinceMs(bucket) ? ", or its bytes are not kept any more" : "";
    throw new CaskError("NOT_FOUND", `${bucket} had no file with this name at that time${why}`);
  }

  /** Returns the delete marker that is the latest version of a name, as far as this node knows. */
  markerOn(bucket: string, name: string): FileVersion | null {
    const [latest] = this.options.directory.table.listVersions(bucket, { prefix: name, limit: 1 }).files;
    return latest?.name === name && isMarker(latest) ? latest : null;
  }

  /** Whether a version is kept in a bucket with versioning, as far as this node knows. */
  isOld(id: string): boolean {
    const version = this.options.directory.table.version(id);
    return version?.state === "live" && this.options.buckets.hasVersioning(version.bucket);
  }

  list(bucket: string, query: VersionsQuery): Promise<Listing<ListedVersion>> {
    const { directory, buckets } = this.options;
    const isExpired = (file: FileVersion) => !buckets.hasVersioning(bucket) && this.expiry.isOver(file);
    return this.page(bucket, query, (rest) => directory.table.listVersions(bucket, { ...rest, isExpired }));
  }

  listReplaced(bucket: string, query: ListQuery): Promise<Listing> {
    return this.page(bucket, query, (rest) => this.options.directory.table.listReplaced(bucket, rest));
  }

  listAt(bucket: string, query: ListQuery, atMs: number): Promise<Listing> {
    return this.page(bucket, query, (rest) =>
      this.options.directory.table.listAt(bucket, { ...rest, ...this.at(atMs) }),
    );
  }

  /** Lists the names that show something else than at a time. */
  listChanges(bucket: string, query: ListQuery, atMs: number): Promise<Listing<ChangedFile>> {
    const isExpired = (file: FileVersion) => this.expiry.isOver(file);
    const since = () => ({ ...this.at(atMs), isExpired, isKept: atMs >= this.keptSinceMs(bucket) });
    return this.page(bucket, query, (rest) =>
      this.options.directory.table.listChanges(bucket, { ...rest, ...since() }),
    );
  }

  /** How long the bytes of replaced and deleted files are kept. */
  keepMs(bucket: string): number {
    const seconds = this.options.buckets.history(bucket).keep?.seconds ?? null;
    return seconds === null ? this.options.keepMs : 1_000 * seconds;
  }

  /** What was replaced or deleted before this time may be gone. */
  keptSinceMs(bucket: string): number {
    const { directory, buckets } = this.options;
    const purgedMs = directory.table.find(SYSTEM_BUCKET, PURGED_FILES)?.changedMs ?? 0;
    return Math.max(
      directory.clock.wallMs() - this.keepMs(bucket),
      purgedMs,
      directory.table.removedUntilMs(bucket),
      buckets.history(bucket).keep?.sinceMs ?? 0,
    );
  }

  /** Lets all nodes remove the bytes of the files that are deleted now. Resolves with how many know it. */
  purgeDeleted(): Promise<number> {
    const { directory, agreement, onRemoval } = this.options;
    const store = () => directory.add(SYSTEM_BUCKET, PURGED_FILES).then(onRemoval);
    return agreement.write({ needs: "order", store });
  }

  /** Returns the keys of the blobs that are kept for versions which their names do not show, in steps. */
  endedBlobs(): Iterable<Key[]> {
    return this.options.directory.table.endedBlobs();
  }

  /** Returns all versions of a bucket that this node knows, page by page. */
  async *known(bucket: string, withParts = false): AsyncGenerator<readonly ListedVersion[]> {
    let below: ListedVersion | undefined;
    for (let from: string | null = ""; from !== null; await turn()) {
      const page: Listing<ListedVersion> = this.options.directory.table.listVersions(bucket, {
        from,
        below,
        withParts,
        limit: PAGE_COUNT,
      });
      yield page.files;
      [from, below] = [page.next, page.files.at(-1)];
    }
  }

  /** Rejects with FORBIDDEN if a blob belongs to a version in a bucket with object lock. */
  async assertNotLocked(key: Key): Promise<void> {
    const { buckets } = this.options;
    for (const bucket of buckets.list().filter((each) => buckets.history(each).objectLock)) {
      for await (const page of this.known(bucket, true)) {
        const owner = page.find(({ details }) => details.parts.some((part) => part.key === key));
        if (!owner) continue;
        throw new CaskError(
          "FORBIDDEN",
          `the blob belongs to ${bucket}/${owner.name}, which has object lock: delete that version`,
        );
      }
    }
  }

  /** Destroys a version, or changes its lock. Rejects with FORBIDDEN if its lock or `onlyIf` forbid that. */
  async change({ bucket, name, id }: Version, ofVersion: VersionChange): Promise<void> {
    const change = async () => ({ bucket, name, id, expected: "version", ofVersion });
    await this.options.agreement.decide({ change }).catch((error: unknown) => {
      throw hasCode(error, "PRECONDITION_FAILED") ? new CaskError("FORBIDDEN", messageOf(error)) : error;
    });
  }

  /** The future is like the present. */
  private at(atMs: number) {
    return { atMs: Math.min(atMs, this.options.directory.clock.wallMs() + AHEAD_MAX_MS) };
  }

  private page<File>(bucket: string, query: ListQuery, step: (rest: ListQuery) => Listing<File>) {
    return this.read({ bucket, prefix: query.prefix ?? "" }, async () => {
      let listing = await inSteps(step, query);
      // A step may have ended with the page, and only names without entries may follow.
      if (listing.next !== null && listing.next !== listing.last) {
        const { files, folders } = await inSteps(step, { ...query, from: listing.next, limit: 1 });
        if (files.length + folders.length === 0) listing = { ...listing, next: null };
      }
      return listing;
    });
  }

  private async read<T>(
    names: { bucket: string } & ({ name: string } | { prefix: string }),
    query: () => T | Promise<T>,
  ) {
    checkBucket(names.bucket);
    return this.options.agreement.read(query, { names: { ...names, hasHistory: () => true }, what: "the versions" });
  }
}
