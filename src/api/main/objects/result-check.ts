import { MIB } from "../../../core/limits.ts";
import { bytesOf } from "../../../dht/replica/opened.ts";
import type { ObjectVersion } from "../../../model/metadata/object-version.ts";
import type { ObjectApiContext } from "../../serving/context.ts";
import { blobsOf } from "./action-result.ts";

/** Matches the keys of Bazel's action results. Other tools store entries of their own under such keys. */
const RESULT_NAME = /(?:^|\/)ac\/[0-9a-f]{32,128}$/;

/** Larger entries belong to other tools. */
const RESULT_MAX_BYTES = 16 * MIB;

/** A result with a larger list of files counts as a miss. */
const TREE_MAX_BYTES = 32 * MIB;

/**
 * Returns the blobs without which an entry is of no use, or null if one is missing: Bazel's builds
 * fail if they get a result without its blobs. `findBlob`: returns the entry of a blob, or null.
 */
export async function neededBlobs(
  { objects, cacheObjects }: ObjectApiContext,
  entry: ObjectVersion,
  findBlob: (hash: string) => Promise<ObjectVersion | null>,
  signal: AbortSignal,
): Promise<readonly ObjectVersion[] | null> {
  if (!RESULT_NAME.test(entry.name) || entry.sizeBytes > RESULT_MAX_BYTES) return [];
  const read = async (object: ObjectVersion) => bytesOf(await objects.content(object).open(signal));
  const hashes = await blobsOf(await read(entry), async (hash) => {
    const blob = await findBlob(hash);
    return blob && blob.sizeBytes <= TREE_MAX_BYTES ? read(blob) : null;
  });
  if (hashes === null) return null;
  const blobs: ObjectVersion[] = [];
  for (const hash of hashes) {
    const blob = await findBlob(hash);
    if (!blob) return null;
    blobs.push(blob);
  }
  return (await cacheObjects.areReadable(blobs)) ? blobs : null;
}
