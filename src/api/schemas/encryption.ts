export interface EncryptionProgress {
  /** The id of the newest master key. */
  key: string;
  checked: number;
  encrypted: number;
  bytes: number;
  /** Noncurrent versions that could not be encrypted. */
  old_versions: number;
  /** Multipart uploads that began with another key or none, and keep it until they end. */
  unfinished_uploads: number;
  problems: number;
}

/** One line of `POST /encryption/`. The last one has `done` or `error`. */
export type EncryptionLine =
  EncryptionProgress | { readonly problem: string } | { readonly done: true } | { readonly error: string };
