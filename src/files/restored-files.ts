import { CaskError } from "../core/errors.ts";
import { type ContentObserver, observed } from "./file-upload.ts";
import type { FileDetails, FileVersion } from "./file-version.ts";
import type { Files } from "./files.ts";
import type { MultipartUploads } from "./multipart-uploads.ts";

/** A file of a backup, as it was. */
export interface RestoredFile
  extends Pick<FileDetails, "sha1" | "type" | "modifiedMs" | "headers" | "metadata" | "acl" | "tags"> {
  readonly etag?: string | undefined;
  readonly checksums?: FileDetails["checksums"] | undefined;
  readonly bucket: string;
  readonly name: string;
  readonly expiresMs: number | null;
  /** The sizes of its parts. */
  readonly partBytes: readonly number[];
}

export interface Restoring {
  readonly files: Files;
  readonly multipart: MultipartUploads;
  /** See NewFile. */
  readonly expected: string | undefined;
  readonly signal: AbortSignal;
  /** Computes the checksum of a part again, if the file has one. A backup does not keep those. */
  readonly observerOf?: (file: RestoredFile) => ContentObserver | undefined;
}

/** Gives the next bytes of a request. */
export interface Body {
  /** Throws BAD_REQUEST if the body has fewer. */
  take(bytes: number): AsyncIterable<Uint8Array>;
  /** Rejects with BAD_REQUEST if the body has more. */
  end(): Promise<void>;
}

/** Stores a new version with the times, the ETag and the parts of the file. Rejects as `Files.put` does. */
export async function restoreFile(file: RestoredFile, body: Body, restoring: Restoring): Promise<void> {
  // The hash is unknown after an upload in parts.
  if (file.sha1 === "") return restoreParts(file, body, restoring);
  const { partBytes, etag, checksums, ...kept } = file;
  const { files, expected, signal } = restoring;
  const [sizeBytes, ...others] = partBytes;
  if (sizeBytes === undefined || others.length > 0)
    throw new CaskError("BAD_REQUEST", "a file with a hash has one part");
  const more = () => ({ ...(etag === undefined ? {} : { etag }), ...(checksums ? { checksums } : {}) });
  const upload = { sizeBytes, expected: undefined, complete: () => body.end(), chunks: body.take(sizeBytes) };
  await files.put({ ...kept, expected, more }, upload, signal);
}

async function restoreParts(file: RestoredFile, body: Body, restoring: Restoring): Promise<void> {
  const { bucket, name, type, headers, metadata, acl, tags, etag, checksums, modifiedMs, partBytes } = file;
  const { multipart, expected, signal } = restoring;
  const id = await multipart.begin({ bucket, name, type, headers, metadata, acl, tags });
  try {
    const parts: FileVersion[] = [];
    for (const [i, sizeBytes] of partBytes.entries()) {
      const observer = restoring.observerOf?.(file);
      let seen = {};
      const complete = async () => {
        if (i === partBytes.length - 1) await body.end();
        seen = (await observer?.end()) ?? {};
      };
      const chunks = observed(body.take(sizeBytes), observer ? [observer] : []);
      const part = { id, number: i + 1, isRestored: true, more: () => seen };
      parts.push(await multipart.putPart(part, { sizeBytes, expected: undefined, complete, chunks }, signal));
    }
    const chosen = parts.map(({ details: { sha1 } }, i) => ({ number: i + 1, etag: sha1 }));
    const restored = { modifiedMs, ...(etag === undefined ? {} : { etag }) };
    await multipart.complete({ id, parts: chosen, expected, check: async () => checksums, restored });
  } catch (error) {
    await multipart.abort(id).catch(() => undefined); // it ends after a day anyway
    throw error;
  }
}
