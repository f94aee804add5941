export interface EncryptionProgress {
  /** The id of the newest master key. */
  key: string;
  checked: number;
  encrypted: number;
  bytes: number;
  /** Old versions that are plain, or have another key. They can't be changed. */
  old_versions: number;
  problems: number;
}

/** One line of `POST /encryption/`. The last one has `done` or `error`. */
export type EncryptionLine =
  | EncryptionProgress
  | { readonly problem: string }
  | { readonly done: true }
  | { readonly error: string };
