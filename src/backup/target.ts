/** Where backups are stored: files with paths such as `snapshots/a`. Methods reject with STORAGE_FAILED. */
export interface Target {
  /** For people. */
  readonly name: string;
  /**
   * Stores a file, or replaces it. It is visible only when it is complete. A power cut may lose a
   * content, but no other file, and none that was stored before such a one. If `chunks`
   * throws, nothing is stored, and the error is passed on. `sizeBytes`: about, if it is known.
   * Chunks may be pooled buffers, which the target releases.
   */
  put(path: string, chunks: AsyncIterable<Uint8Array>, sizeBytes?: number): Promise<void>;
  /** Resolves with null if there is no such file. The caller must read the result. */
  get(path: string): Promise<AsyncIterable<Uint8Array> | null>;
  /** Returns the paths of all files in a folder and below, in any order. */
  list(folder: string): AsyncIterable<string>;
  /** Also resolves if there is no such file. */
  delete(path: string): Promise<void>;
  exists(path: string): Promise<boolean>;
}

export interface TargetOptions {
  /** Ends each `put`, which then removes what it has stored. */
  readonly signal?: AbortSignal | undefined;
}
