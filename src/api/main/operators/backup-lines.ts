/** The lines of `GET /backup/`. */

import { hash } from "node:crypto";
import { Pacer } from "../../../core/async/steps.ts";
import { CaskError, hasCode } from "../../../core/errors.ts";
import { KIB } from "../../../core/limits.ts";
import { allKeys } from "../../../dht/blobs/all-keys.ts";
import { type JournalCursor, parseJournalCursor } from "../../../dht/peer/journal-protocol.ts";
import { parseJsonObject } from "../../../dht/peer/protocol.ts";
import { asStored } from "../../../model/encryption/hashes.ts";
import { storedFormOf } from "../../../model/metadata/store/format/codec.ts";
import type { SavedVersion } from "../../../model/metadata/store/lists.ts";
import type { BackupLine } from "../../schemas/backup.ts";
import { positionIn } from "../../schemas/restore-line.ts";
import type { OperatorContext } from "../../serving/context.ts";

/** How often the settings are read in steps, if they keep changing meanwhile. */
const PREPARE_MAX_COUNT = 3;

type Query = Readonly<Record<string, unknown>>;

/** Returns the listing that the query asks for. At a null, other requests may have their turn. */
export async function listingLines(
  context: OperatorContext,
  query: Query,
  signal: AbortSignal,
): Promise<Iterable<BackupLine | null> | AsyncIterable<BackupLine>> {
  if ("uploads" in query) return context.journal.readCluster(cursorsIn(query["uploads"]), signal);
  return "blobs" in query ? blobLines(context, query, signal) : metadataLines(context, query);
}

function cursorsIn(text: unknown): Record<string, JournalCursor> {
  const entries = Object.entries(parseJsonObject(String(text)));
  return Object.fromEntries(entries.map(([uuid, cursor]) => [uuid, parseJournalCursor(cursor) as JournalCursor]));
}

/** Returns policies, access keys and bucket settings, then versions, then the bans of blobs. */
export async function metadataLines(context: OperatorContext, query: Query): Promise<Iterable<BackupLine | null>> {
  const since = "since" in query ? positionIn(query["since"]) : undefined;
  const bucketLines = await prepareBucketLines(context);
  const scope = { withNoncurrent: "versions" in query, withBans: "bans" in query, since };
  // Nothing may pause between the read barrier and the snapshot, because the database could be replaced meanwhile.
  const items = await context.objects.listForBackup(scope);
  function* lines(): Generator<BackupLine | null> {
    for (const item of items) {
      if (item === null) yield null;
      else if ("version" in item) yield versionLine(item.version);
      else if ("changedKey" in item) yield { key: item.changedKey };
      else if ("ban" in item) yield item;
      else {
        // The transaction has just begun. All settings are read before anything is sent, so that they match it.
        const settings = [...accessLines(context), ...bucketLines()];
        if (since || "position" in query) yield { position: item.position, digest: digestOf(context, settings) };
        for (const line of settings) yield "readAgain" in line ? line.readAgain() : line;
      }
    }
  }
  return lines();
}

function* accessLines({ storedKeys, policies, backupSeals }: OperatorContext): Generator<BackupLine> {
  for (const policy of policies.sealed()) yield { accessPolicy: backupSeals.toBackup(policy) };
  for (const key of storedKeys.sealed()) yield { accessKey: backupSeals.toBackup(key) };
}

/** Longer settings are not kept until they are sent, because those of all buckets may not fit into memory. */
const KEPT_SETTINGS_MAX_CHARS = 16 * KIB;

interface LongSettings {
  readonly digest: string;
  /** Throws DONT_KNOW if the settings have changed, because they would no longer match the listing. */
  readAgain(): BackupLine;
}

type PreparedLine = BackupLine | LongSettings;

function keptOrLong(bucket: string, read: () => BackupLine): PreparedLine {
  const line = read();
  const text = JSON.stringify(line);
  return text.length <= KEPT_SETTINGS_MAX_CHARS ? line : longSettings(bucket, hash("sha256", text), read);
}

function longSettings(bucket: string, digest: string, read: () => BackupLine): LongSettings {
  const readAgain = () => {
    const line = read();
    if (hash("sha256", JSON.stringify(line)) === digest) return line;
    throw new CaskError("DONT_KNOW", `the settings of ${bucket} have changed during the listing: try again`);
  };
  return { digest, readAgain };
}

/**
 * Reads the settings of all buckets in steps. The result returns their lines as of the moment when it is called, and
 * reads them again in one go only if they may have changed.
 */
async function prepareBucketLines({ objects: { buckets }, clock }: OperatorContext): Promise<() => PreparedLine[]> {
  const read = (bucket: string): BackupLine => {
    const origin = buckets.minioOrigin.isSet && ({ isFromMinio: true } as const);
    const settings = buckets.settings(bucket);
    const declaredFolders = settings.policy === null ? undefined : buckets.declaredFolders(bucket);
    return {
      bucket,
      settings,
      hasSettings: buckets.hasSettings(bucket),
      ...origin,
      ...(declaredFolders && { declaredFolders }),
    };
  };
  const lineOf = (bucket: string) => keptOrLong(bucket, () => read(bucket));
  const prepared = new Map<string, PreparedLine>();
  let revision: number | undefined;
  let areIntact = true;
  for (let attempt = 0; attempt < PREPARE_MAX_COUNT && revision !== buckets.revision; attempt++) {
    revision = buckets.revision;
    prepared.clear();
    const names = buckets.listWithQuotas(await buckets.listInSteps());
    areIntact = true;
    for await (const bucket of new Pacer(clock).each(names)) {
      prepared.set(bucket, lineOf(bucket));
      areIntact &&= buckets.hasIntactSettings(bucket);
    }
  }
  return () => {
    // The build cache can fill a new bucket without writing a record.
    const isCurrent = revision === buckets.revision && buckets.totals().every(({ bucket }) => prepared.has(bucket));
    if (isCurrent && areIntact) return [...prepared.values()];
    const names = buckets.listWithQuotas();
    for (const bucket of names) buckets.assertIntact(bucket);
    return names.map(lineOf);
  };
}

/**
 * Ciphertexts differ in each listing, so the revision of their records stands for them. The ids of their seals count
 * too: after a secret is rotated, the backup must become readable with the new one.
 */
function digestOf({ storedKeys }: OperatorContext, settings: readonly PreparedLine[]): string {
  const stable = settings.map((line) => {
    if ("accessKey" in line) return Object.keys(line.accessKey.sealed);
    return "accessPolicy" in line ? Object.keys(line.accessPolicy.sealed) : line;
  });
  return hash("sha256", JSON.stringify([storedKeys.revision, stable]));
}

function versionLine(version: SavedVersion): BackupLine {
  const row = storedFormOf(version);
  const object = asStored(row);
  return version.isOld ? { old: object } : { file: object };
}

/** With `?strict`, a node that is being rebuilt counts like one that does not respond. */
async function* blobLines(
  { cluster, objects, lostBlobs }: OperatorContext,
  query: Query,
  signal: AbortSignal,
): AsyncGenerator<BackupLine> {
  let doubt: CaskError | undefined;
  const isStrict = "strict" in query;
  if (isStrict && !cluster.view().joined)
    doubt = new CaskError("DONT_KNOW", "this node has not joined its neighbors yet");
  try {
    for await (const keys of allKeys(cluster.view(), signal, { rebuilding: isStrict ? cluster.rebuilding() : [] })) {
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
