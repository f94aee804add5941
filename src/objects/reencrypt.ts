import { hasCode } from "../core/errors.ts";
import { needsKey } from "../encryption/hashes.ts";
import { exactly, type ObjectVersion } from "../metadata/object-version.ts";
import { closeOpened, copiesOf } from "../replica/opened.ts";
import { type BodyReader, type RestoreOptions, restoreObject } from "./restore.ts";

const ATTEMPTS_MAX_COUNT = 3;

export type ReencryptOptions = Pick<RestoreOptions, "objects" | "multipart" | "signal" | "observerOf">;

/**
 * Rewrites an object under the master key `id`. It keeps its modification time, ETag and part sizes, so that no client
 * copies it again. Returns false if there is nothing to do.
 */
export async function reencryptObject(
  { bucket, name }: ObjectVersion,
  id: string,
  options: ReencryptOptions,
): Promise<boolean> {
  for (let attempt = 1; ; attempt++) {
    try {
      const object = await options.objects.findLatest(bucket, name);
      if (!needsKey(object, id)) return false;
      await rewrite(object, options);
      return true;
    } catch (error) {
      if (hasCode(error, "NOT_FOUND")) return false;
      if (!hasCode(error, "PRECONDITION_FAILED") || attempt === ATTEMPTS_MAX_COUNT) throw error;
    }
  }
}

async function rewrite(object: ObjectVersion, options: ReencryptOptions): Promise<void> {
  const { id, bucket, name, details } = object;
  const { sha1, etag, checksums, type, modifiedMs, headers, metadata, acl, tags, retention, legalHold } = details;
  const attributes = { sha1, etag, checksums, type, modifiedMs, headers, metadata, acl, tags, retention, legalHold };
  const partBytes = details.parts.map(({ sizeBytes }) => sizeBytes);
  const equal = { ...attributes, bucket, name, partBytes, expiresMs: options.objects.ownExpiryMs(object) };
  const how = { ...options, requested: "master", expected: exactly(object), copyOf: details.copyOf ?? id } as const;
  await restoreObject(equal, bodyOf(object, options), how);
}

function bodyOf(object: ObjectVersion, { objects, signal }: ReencryptOptions): BodyReader {
  const content = objects.content(object);
  let start = 0;
  return {
    async *take(sizeBytes) {
      const opened = await content.openRange(object.sizeBytes, { start, end: start + sizeBytes - 1 }, signal);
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
