import { CaskError } from "../../../core/errors.ts";

/**
 * Where backups are stored: files with paths such as `snapshots/a`. Methods reject with STORAGE_FAILED, and with
 * BAD_CONFIG if the password does not fit the target.
 */
export interface Target {
  /** The target's name in messages. */
  readonly name: string;
  /** Whether the files are encrypted with a password. */
  readonly isEncrypted?: boolean;
  /**
   * Stores or replaces a file, which becomes visible only when it is complete. If `chunks` throws, nothing is stored
   * and the error is passed on. `sizeBytes` may be an estimate. Chunks may be pooled buffers, which the target
   * releases.
   *
   * A file in `contents/` may still be lost in a power cut. Any other file is durable on return, together with all
   * contents that were stored before it. A snapshot therefore never outlives its contents.
   */
  put(path: string, chunks: AsyncIterable<Uint8Array>, sizeBytes?: number): Promise<void>;
  /** Resolves with null if there is no such file. The caller must read the result. */
  get(path: string): Promise<AsyncIterable<Uint8Array> | null>;
  /**
   * Returns the paths of all files in a folder and below, in any order. It may leave out those that sort up to `after`.
   * `onArchived` gets those of them that the provider has moved to an archive, from which `get` can't read.
   */
  list(folder: string, after?: string, onArchived?: (path: string) => void): AsyncIterable<string>;
  /** Also resolves if there is no such file. */
  delete(path: string): Promise<void>;
  /** An archived content counts as missing. */
  exists(path: string): Promise<boolean>;
  /** Only a bucket can keep files that were deleted or replaced. */
  readonly formerVersions?: FormerVersions | undefined;
  /** Deletes what killed processes have written of their last files. The caller must hold the lock for a removal. */
  deleteUnfinished?(): Promise<void>;
}

export interface FormerVersion {
  readonly path: string;
  /** The file's name in the bucket, if encryption gives it another one. */
  readonly storedPath?: string;
  readonly id: string;
}

/** The noncurrent versions of a target's files. `list` and `get` reject with FORBIDDEN if the key may not read them. */
export interface FormerVersions {
  list(folder: string): AsyncGenerator<FormerVersion>;
  get(version: FormerVersion): Promise<AsyncIterable<Uint8Array> | null>;
  /** Resolves with null, or with the reason for which the target keeps the version, such as an object lock. */
  delete(version: FormerVersion): Promise<string | null>;
}

export interface TargetOptions {
  /** Ends each `put`, which then removes what it has stored, and each listing that waits for a server. */
  readonly signal?: AbortSignal | undefined;
}

const INCONSISTENT = "Try again later. If this recurs, the target's listings or reads are not consistent";

/** The error for a file that exists, but that a listing has left out. */
export function unlistedFile({ name }: Target, path: string): CaskError {
  return new CaskError("STORAGE_FAILED", `${name} does not list ${path}, although it has that file. ${INCONSISTENT}`);
}

/** The error for a file that is listed, but that a read does not find. Nobody knows whether it exists. */
export function unfoundFile({ name }: Target, path: string): CaskError {
  return new CaskError("STORAGE_FAILED", `${name} lists ${path}, but does not find that file. ${INCONSISTENT}`);
}
