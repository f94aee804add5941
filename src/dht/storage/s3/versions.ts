/** The noncurrent versions in a bucket with versioning, which keep what was deleted or overwritten there. */

import { DeleteObjectCommand, ListObjectVersionsCommand } from "@aws-sdk/client-s3";
import { messageOf } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import type { S3Connection } from "./client.ts";
import { BadAnswer, hasStatus, isRefusal } from "./errors.ts";
import type { S3Layout } from "./layout.ts";
import type { S3Objects } from "./objects.ts";

const NOT_IMPLEMENTED = 501;

export interface NoncurrentVersion {
  readonly name: string;
  readonly id: string;
}

interface PageStart {
  readonly KeyMarker?: string | undefined;
  readonly VersionIdMarker?: string | undefined;
}

export async function* noncurrentVersions(connection: S3Connection, prefix: string): AsyncGenerator<NoncurrentVersion> {
  try {
    for (let start: PageStart | null = {}; start !== null;) {
      const { versions, next } = await pageOfVersions(connection, prefix, start);
      for (const { Key: name = "", VersionId: id, IsLatest: isLatest } of versions) {
        if (isLatest === false && id !== undefined) yield { name, id };
      }
      start = next;
    }
  } catch (error) {
    if (!hasStatus(error, NOT_IMPLEMENTED)) throw error; // otherwise the server has no versioning
  }
}

function pageOfVersions(connection: S3Connection, prefix: string, start: PageStart) {
  const command = new ListObjectVersionsCommand({ Bucket: connection.bucket, Prefix: prefix, ...start });
  return connection.send({ kind: "list" }, async (client, abortSignal) => {
    const answer = await client.send(command, { abortSignal });
    const { Versions: versions = [], IsTruncated: hasMore } = answer;
    const next: PageStart = { KeyMarker: answer.NextKeyMarker, VersionIdMarker: answer.NextVersionIdMarker };
    const advances =
      next.KeyMarker && (next.KeyMarker !== start.KeyMarker || next.VersionIdMarker !== start.VersionIdMarker);
    if (hasMore === undefined || (hasMore && !advances)) {
      throw new BadAnswer(`a page of the versions in ${prefix} is incomplete`);
    }
    return { versions, next: hasMore ? next : null };
  });
}

export async function deleteVersion(connection: S3Connection, { name, id }: NoncurrentVersion): Promise<void> {
  const command = new DeleteObjectCommand({ Bucket: connection.bucket, Key: name, VersionId: id });
  await connection.send({ kind: "delete" }, (client, abortSignal) => client.send(command, { abortSignal }));
}

/**
 * Deletes the noncurrent versions of the chosen blobs, also those of the quarantine. Resolves with null if none is
 * left, and otherwise with the reason. Rejects if S3 does not answer.
 */
export async function eraseVersions(
  { connection, objects, layout }: { connection: S3Connection; objects: S3Objects; layout: S3Layout },
  isChosen: (key: Key) => boolean,
): Promise<string | null> {
  // The lease is written again and again, so it has a version id if the bucket has versioning.
  if ((await objects.look(layout.owner))?.versionId === undefined) return null;
  let refusal: unknown;
  const noteRefusal = (error: unknown) => {
    if (!isRefusal(error)) throw error;
    refusal = error;
  };
  try {
    for await (const version of noncurrentVersions(connection, layout.all)) {
      const { name } = version;
      const key = name.startsWith(layout.quarantine) ? layout.keyOfQuarantined(name) : layout.keyOf(name);
      if (key && isChosen(key)) await deleteVersion(connection, version).catch(noteRefusal);
    }
  } catch (error) {
    noteRefusal(error);
  }
  if (refusal === undefined) return null;
  return (
    `the bucket ${connection.bucket} has versioning, and refuses to list or delete old versions (${messageOf(refusal)}). ` +
    "Allow s3:ListBucketVersions and s3:DeleteObjectVersion, and lift any object lock"
  );
}
