/** The lines of `GET /backup/`. */

import { hash } from "node:crypto";
import { allKeys } from "../../blobs/all-keys.ts";
import { CaskError, hasCode } from "../../core/errors.ts";
import { asStored } from "../../encryption/hashes.ts";
import { storedFormOf } from "../../metadata/store/codec.ts";
import type { SavedVersion } from "../../metadata/store/lists.ts";
import type { BackupLine } from "../../protocol/backup.ts";
import { positionIn } from "../../protocol/restore-line.ts";
import type { OperatorContext } from "../../serving/context.ts";

type Query = Readonly<Record<string, unknown>>;

/** Returns policies, access keys and bucket settings, then versions. At a null, other requests may have their turn. */
export async function metadataLines(context: OperatorContext, query: Query): Promise<Iterable<BackupLine | null>> {
  const since = "since" in query ? positionIn(query["since"]) : undefined;
  const items = await context.objects.listForBackup({ withNoncurrent: "versions" in query, since });
  function* lines(): Generator<BackupLine | null> {
    for (const item of items) {
      if (item === null) yield null;
      else if ("version" in item) yield versionLine(item.version, query);
      else if ("changedKey" in item) yield { key: item.changedKey };
      else {
        // The transaction has just begun. All settings are read before anything is sent, so that they match it.
        const settings = [...settingLines(context)];
        if (since || "position" in query) yield { position: item.position, digest: digestOf(context, settings) };
        yield* settings;
      }
    }
  }
  return lines();
}

function* settingLines({ objects, storedKeys, policies, backupSeals }: OperatorContext): Generator<BackupLine> {
  const { buckets } = objects;
  const origin = buckets.minioOrigin.isSet && ({ isFromMinio: true } as const);
  for (const policy of policies.sealed()) yield { accessPolicy: backupSeals.toBackup(policy) };
  for (const key of storedKeys.sealed()) yield { accessKey: backupSeals.toBackup(key) };
  for (const bucket of buckets.listWithQuotas()) {
    buckets.assertIntact(bucket);
    yield { bucket, settings: buckets.settings(bucket), hasSettings: buckets.hasSettings(bucket), ...origin };
  }
}

/**
 * Ciphertexts differ in each listing, so the revision of their records stands for them. The ids of their seals count
 * too: after a secret is rotated, the backup must become readable with the new one.
 */
function digestOf({ storedKeys }: OperatorContext, settings: readonly BackupLine[]): string {
  const stable = settings.map((line) => {
    if ("accessKey" in line) return Object.keys(line.accessKey.sealed);
    return "accessPolicy" in line ? Object.keys(line.accessPolicy.sealed) : line;
  });
  return hash("sha256", JSON.stringify([storedKeys.revision, stable]));
}

function versionLine(version: SavedVersion, query: Query): BackupLine {
  const row = storedFormOf(version);
  const { details } = row;
  // An older CLI would take the former parts of a re-encrypted version from its last snapshot.
  const needed = details.rewrite && details.sha1 === "" ? "rewritten" : "encrypted";
  if (details.encryption && !(needed in query)) {
    throw new CaskError("NOT_BUILT", "the cluster has encrypted objects: upgrade the cask command");
  }
  const object = asStored(row);
  return version.isOld ? { old: object } : { file: object };
}

export async function* blobLines(
  { cluster, objects, lostBlobs }: OperatorContext,
  signal: AbortSignal,
): AsyncGenerator<BackupLine> {
  let doubt: CaskError | undefined;
  try {
    for await (const keys of allKeys(cluster.view(), signal)) {
      await lostBlobs.noteWitnessed(keys);
      yield { keys };
    }
  } catch (error) {
    if (!hasCode(error, "DONT_KNOW")) throw error;
    doubt = error;
  }
  for (const ended of objects.history.endedBlobs()) yield { ended };
  if (!doubt) return;
  yield { unverified: doubt.message };
  throw doubt;
}
