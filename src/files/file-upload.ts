import { createHash } from "node:crypto";
import { CaskError } from "../core/errors.ts";
import type { Key } from "../core/key.ts";
import { encodeFooter } from "../replica/footer.ts";
import type { Opened } from "../replica/opened.ts";
import type { NewVersion } from "./directory/schema.ts";
import type { FileDetails, FileFacts, Lock } from "./file-version.ts";

/** A file to store. `sha1`: the hash that the client expects, 40 hexadecimal digits. */
export interface NewFile
  extends Pick<FileDetails, "type" | "headers" | "metadata" | "copyOf" | "isFromBackup" | "nonce">,
    FileFacts,
    Lock {
  readonly bucket: string;
  /**
   * A function receives the hash of the content. Its result must be unique to this content, so
   * other nodes are not asked for versions. If it throws, nothing is stored.
   */
  readonly name: string | ((sha1: string) => string);
  readonly expiresMs: number | null;
  /** Only for a file from a backup, which no quota refuses. Default: now. */
  readonly modifiedMs?: number | undefined;
  readonly sha1?: string | undefined;
  /** Called when the body was read. */
  readonly more?: (() => Pick<FileDetails, "etag" | "checksums">) | undefined;
  /** What the name must show: `absent`, `present`, or an ETag. */
  readonly expected?: string | undefined;
  /** Called with the id of the version before the body is read. */
  readonly onBegin?: (id: string) => void;
}

/** What the bucket adds to a version that is stored at a time. Publishing decides that, but footers have it too. */
type History = (ms: number) => Pick<FileDetails, "isVersioned" | "retention">;

interface UploadOptions {
  readonly id: string;
  readonly modifiedMs: () => number;
  /** See `FileDetails.deletion`. */
  readonly deletionOf: (name: string) => string | undefined;
  readonly history?: History;
}

/** One upload. Its name and content are known when its footer is made. */
export class FileUpload {
  readonly id: string;
  readonly bucket: string;
  readonly isRestored: boolean;
  /** A failed upload stays open, so that the next attempt can have its id. */
  readonly isReserved: boolean;
  name = "";
  private readonly file: NewFile;
  private readonly modifiedMs: () => number;
  private readonly deletionOf: (name: string) => string | undefined;
  private readonly history: History;
  private part = { sizeBytes: 0, blobBytes: 0 };
  private details: Omit<FileDetails, "parts"> | undefined;

  constructor(file: NewFile, { id, modifiedMs, deletionOf, history = () => ({}) }: UploadOptions) {
    this.history = history;
    this.file = file;
    this.bucket = file.bucket;
    this.isRestored = file.modifiedMs !== undefined;
    this.isReserved = file.nonce !== undefined;
    this.id = id;
    this.modifiedMs = modifiedMs;
    this.deletionOf = deletionOf;
    file.onBegin?.(id);
  }

  footer(content: { readonly sha1: string; readonly sizeBytes: number }): Uint8Array {
    const { id } = this;
    const modifiedMs = this.modifiedMs(); // the body is complete now
    const { sha1, name, expected: _condition, modifiedMs: _given, more, acl, tags, copyOf, ...file } = this.file;
    if (sha1 !== undefined && sha1 !== content.sha1) {
      throw new CaskError("KEY_MISMATCH", `the hash of the body is ${content.sha1}, not ${sha1}; nothing was stored`);
    }
    const { type, headers, metadata, retention, legalHold, isFromBackup, nonce } = file;
    this.name = typeof name === "string" ? name : name(content.sha1);
    const deletion = typeof name === "string" ? this.deletionOf(name) : undefined; // other names are new
    const facts = { acl, tags, retention, legalHold, copyOf, isFromBackup, nonce };
    this.details = { sha1: content.sha1, ...more?.(), type, headers, metadata, ...facts, modifiedMs, deletion };
    const history = {
      ...(isFromBackup ? { isVersioned: true } : this.history(modifiedMs)),
      ...(retention && { retention }),
    };
    const footer = encodeFooter({ id, part: 1, name: this.name, ...file, ...history, ...content, modifiedMs });
    this.part = { sizeBytes: content.sizeBytes, blobBytes: content.sizeBytes + footer.length };
    return footer;
  }

  versionWith(key: Key): NewVersion {
    const { id, name, part, file } = this;
    const details = JSON.stringify({ parts: [{ key, ...part }], ...this.details });
    return { id, bucket: file.bucket, name, expiresMs: file.expiresMs, sizeBytes: part.sizeBytes, details };
  }
}

/** Sees the content of a copy while it is stored. */
export interface ContentObserver {
  update(bytes: Uint8Array): void;
  /** Called after the last byte. */
  end(): Promise<Pick<FileDetails, "checksums">>;
}

/** Returns the content of another file as an upload. `more` has its ETag and checksums once that is complete. */
export function copyOf(opened: Opened, observer: ContentObserver | undefined) {
  const md5 = createHash("md5");
  const chunks = observed(opened.kind === "whole" ? [opened.bytes] : opened.chunks, observer ? [md5, observer] : [md5]);
  let seen: Pick<FileDetails, "etag" | "checksums"> = {};
  const complete = async () => {
    seen = { etag: md5.digest("hex"), ...(await observer?.end()) };
  };
  const body = { sizeBytes: opened.sizeBytes, expected: undefined, complete, chunks, isOfAnySize: true };
  return { body, more: () => seen };
}

export async function* observed(
  chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
  observers: readonly { update(bytes: Uint8Array): unknown }[],
) {
  for await (const chunk of chunks) {
    for (const observer of observers) observer.update(chunk);
    yield chunk;
  }
}
