import { hasCode } from "../core/errors.ts";
import { needsKey } from "../encryption/hashes.ts";
import { exactly, type FileVersion } from "../metadata/object-version.ts";
import { closeOpened, copiesOf } from "../replica/opened.ts";
import { type Body, type Restoring, restoreFile } from "./restore.ts";

const ATTEMPTS_MAX_COUNT = 3;

export type Rewriting = Pick<Restoring, "files" | "multipart" | "signal" | "observerOf">;

/**
 * Replaces the file of a name by an equal one with this master key. It keeps its time, its ETag and its parts, so that
 * no client copies it again. Returns false if there is nothing to do.
 */
export async function encryptFile({ bucket, name }: FileVersion, id: string, rewriting: Rewriting): Promise<boolean> {
  for (let attempt = 1; ; attempt++) {
    try {
      const file = await rewriting.files.findLatest(bucket, name);
      if (!needsKey(file, id)) return false;
      await rewrite(file, rewriting);
      return true;
    } catch (error) {
      if (hasCode(error, "NOT_FOUND")) return false;
      if (!hasCode(error, "PRECONDITION_FAILED") || attempt === ATTEMPTS_MAX_COUNT) throw error;
    }
  }
}

async function rewrite(file: FileVersion, rewriting: Rewriting): Promise<void> {
  const { id, bucket, name, details } = file;
  const { sha1, etag, checksums, type, modifiedMs, headers, metadata, acl, tags, retention, legalHold } = details;
  const kept = { sha1, etag, checksums, type, modifiedMs, headers, metadata, acl, tags, retention, legalHold };
  const partBytes = details.parts.map(({ sizeBytes }) => sizeBytes);
  const equal = { ...kept, bucket, name, partBytes, expiresMs: rewriting.files.ownExpiryMs(file) };
  const how = { ...rewriting, wish: "master", expected: exactly(file), copyOf: details.copyOf ?? id } as const;
  await restoreFile(equal, bodyOf(file, rewriting), how);
}

function bodyOf(file: FileVersion, { files, signal }: Rewriting): Body {
  const content = files.content(file);
  let start = 0;
  return {
    async *take(sizeBytes) {
      const opened = await content.openRange(file.sizeBytes, { start, end: start + sizeBytes - 1 }, signal);
      start += sizeBytes;
      try {
        yield* opened.kind === "whole" ? copiesOf([opened.bytes]) : opened.chunks;
      } finally {
        closeOpened(opened);
      }
    },
    end: async () => undefined,
  };
}
