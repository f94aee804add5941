/** Reads all snapshots, change files and blob lists of a target, to find out what an erasure must change. */

import { forEachOf } from "../../../core/async/concurrently.ts";
import { CaskError, hasCode } from "../../../core/errors.ts";
import { hexOf } from "../../../core/key.ts";
import type { Place } from "../../../core/place.ts";
import { KeyTable } from "../../../dht/storage/key-table.ts";
import { blobListPath } from "../changes/blob-lists.ts";
import { changePath } from "../changes/change-file.ts";
import { algorithmOf, hashOfChunks, readContent, tableKeyOf, UnreadableContent } from "../contents.ts";
import { DamagedFile, readLines } from "../line-file.ts";
import { hasData, hashesIn, isMultipart, type Line, sizeOf } from "../lines.ts";
import { findIndexFiles } from "../pruning/index-files.ts";
import { FORMAT, type Header, snapshotPath } from "../snapshot.ts";
import { type CatalogEntry, hasGeneratedName } from "../snapshots/catalog.ts";
import type { Target } from "../targets/target.ts";
import { ErasedTotals, isErased } from "./erased-lines.ts";
import { mustStopOldRelease } from "./old-release.ts";
import { countInNewestStates, DistinctVersions, type Scope } from "./scope.ts";

const CONCURRENCY = 8;

/** An erasure names so many of the other keys and blobs that have the same bytes. */
const SHARERS_MAX_COUNT = 20;

export interface SurveyOptions {
  readonly target: Target;
  readonly place: Place;
  readonly signal?: AbortSignal | undefined;
}

/** A file with lines of the place. */
export interface AffectedFile {
  readonly path: string;
  /** Its first line after the erasure. */
  readonly header: Partial<Header> & { readonly format: number };
}

export class Survey {
  /** The contents that lines outside the place name. */
  readonly kept = new KeyTable();
  /** The contents that lines of the place name. */
  readonly erased = new KeyTable();
  scope: Scope = { keys: 0, saved_versions: 0, in_newest_state: 0, clusters: 0 };
  catalog: readonly CatalogEntry[] = [];
  /** The clusters whose newest state has a version or the blob of the place. */
  holders: readonly string[] = [];
  /** See `mustStopOldRelease`. It is false if no file is affected. */
  stopsOldRelease = false;
  /** Further hashes of the place's bytes. A blob and an object with the same bytes are stored under different ones. */
  private readonly otherHashes = new KeyTable();
  private readonly found = new DistinctVersions();
  private readonly formatsByPath = new Map<string, number>();
  private readonly options: SurveyOptions;
  private needsSecondReading = false;
  private paths: readonly string[] = [];
  private readonly affectedByPath = new Map<string, AffectedFile>();

  private constructor(options: SurveyOptions) {
    this.options = options;
    const { place } = options;
    if ("blob" in place) this.noteErased({ kind: "blob", blob: hexOf(place.blob) });
  }

  /** Rejects unless it has read every file, because the others may have lines of the place, or need its contents. */
  static async of(options: SurveyOptions): Promise<Survey> {
    const survey = new Survey(options);
    try {
      const files = await findIndexFiles(options.target, {});
      const { catalog, changes, blobLists } = files;
      await survey.addSha256OfBlob();
      survey.paths = [
        ...catalog.map(({ name }) => snapshotPath(name)),
        ...[...changes.values()].flat().map(changePath),
        ...blobLists.map(blobListPath),
      ];
      await forEachOf(survey.paths, CONCURRENCY, (path) => survey.read(path));
      const formatOf = (name: string) => survey.formatsByPath.get(snapshotPath(name)) ?? 0;
      survey.stopsOldRelease = survey.affectedByPath.size > 0 && mustStopOldRelease(catalog, formatOf);
      const { keys, versions } = survey.found;
      const newest = versions.count > 0 ? await countInNewestStates(files, options) : { count: 0, holders: [] };
      survey.catalog = catalog;
      survey.holders = newest.holders;
      survey.scope = {
        keys: keys.count,
        saved_versions: versions.count,
        in_newest_state: newest.count,
        clusters: new Set(catalog.filter(hasGeneratedName).map(({ cluster }) => cluster)).size,
      };
    } catch (error) {
      if (!hasCode(error, "CORRUPT")) throw error;
      const advice = "No restore can use that file, so delete it and repeat the command";
      throw new CaskError("CORRUPT", `nothing was erased, because ${error.message}. ${advice}`, error);
    }
    return survey;
  }

  /** The snapshots come first, and each change file follows its parent. */
  get affected(): AffectedFile[] {
    return this.paths.flatMap((path) => this.affectedByPath.get(path) ?? []);
  }

  noteErased(line: Line): void {
    for (const hash of hashesIn(line)) this.erased.insert(tableKeyOf(hash));
    const sha1 = sha1Of(line);
    if (sha1) this.otherHashes.insert(tableKeyOf(sha1));
    // A later release stores the same bytes under their SHA-256, so `kept` can't reveal such an object.
    this.needsSecondReading ||= hasData(line) && hashesIn(line).some((hash) => algorithmOf(hash) === "sha1");
  }

  /** The line of a multipart upload has only the SHA-256 of each part, and that of a blob only its SHA-1. */
  private async addSha256OfBlob(): Promise<void> {
    const { target, place } = this.options;
    if (!("blob" in place)) return;
    try {
      this.otherHashes.insert(tableKeyOf(await hashOfChunks(readContent(target, hexOf(place.blob)), "sha256")));
    } catch (error) {
      // A blob that can't be read must still be erased.
      const isUnreadable =
        error instanceof UnreadableContent ||
        hasCode(error, "NOT_FOUND") ||
        hasCode(error, "KEY_MISMATCH") ||
        hasCode(error, "CORRUPT");
      if (!isUnreadable) throw error;
    }
  }

  /** Returns some of the object keys and blobs outside the place that have bytes of it. */
  async findSharers(): Promise<string[]> {
    const { target, place, signal } = this.options;
    const sharers = new Set<string>();
    if (!this.mayHaveSharers()) return [];
    await forEachOf(this.paths, CONCURRENCY, async (path) => {
      for await (const line of readLines(target, path, FORMAT)) {
        signal?.throwIfAborted();
        if (sharers.size === SHARERS_MAX_COUNT) return;
        if (isErased(line, place) || !this.hasErasedBytes(line)) continue;
        if (line.kind === "blob") sharers.add(`sha1:${line.blob}`);
        if (hasData(line)) sharers.add(`${line.file.bucket}/${line.file.name}`);
      }
    });
    return [...sharers].sort();
  }

  /** Saves reading all files again. The first reading misses only the lines that precede those of the place. */
  private mayHaveSharers(): boolean {
    if (this.needsSecondReading) return true;
    for (const hashes of [this.erased, this.otherHashes]) {
      for (const key of hashes.keys()) if (this.kept.has(key)) return true;
    }
    return false;
  }

  private hasErasedBytes(line: Line): boolean {
    const sha1 = sha1Of(line);
    if (sha1 && this.otherHashes.has(tableKeyOf(sha1))) return true;
    const isOfPlace = (hash: string) => this.erased.has(tableKeyOf(hash)) || this.otherHashes.has(tableKeyOf(hash));
    return hasData(line) && line.contents.some(([hash, sizeBytes]) => sizeBytes > 0 && isOfPlace(hash));
  }

  private async read(path: string): Promise<void> {
    const { target, signal } = this.options;
    const totals = new ErasedTotals();
    let header: AffectedFile["header"] = { format: FORMAT };
    const onHeader = (first: AffectedFile["header"]) => {
      header = first;
    };
    for await (const line of readLines(target, path, FORMAT, onHeader)) {
      signal?.throwIfAborted();
      try {
        this.add(line, totals);
      } catch (error) {
        // Only the checksum at its end reveals a damaged file, so a malformed line may come first.
        throw new DamagedFile(path, "a line is malformed", error);
      }
    }
    this.formatsByPath.set(path, header.format);
    if (totals.lines > 0) this.affectedByPath.set(path, { path, header: totals.subtractFrom(header) });
  }

  private add(line: Line, totals: ErasedTotals): void {
    if (isErased(line, this.options.place)) {
      totals.add(line);
      this.found.add(line);
      this.noteErased(line);
    } else {
      for (const hash of hashesIn(line)) this.kept.insert(tableKeyOf(hash));
      this.needsSecondReading ||= this.hasErasedBytes(line);
    }
  }
}

/** Returns null for a line without bytes, and for one that has no hash of them all. */
function sha1Of(line: Line): string | null {
  if (line.kind === "blob") return line.blob;
  if (!hasData(line) || sizeOf(line) === 0) return null;
  if (!isMultipart(line.file)) return line.file.sha1;
  const [hash = "", ...others] = hashesIn(line);
  return others.length === 0 && algorithmOf(hash) === "sha1" ? hash : null;
}
