/**
 * Erases the bytes that a bucket with versioning keeps after their deletion.
 *
 * Those former versions are also what protects a backup against a stolen key, so only the contents of the place lose
 * theirs. The former versions of snapshots and change files stay: without them, the backup could not be rewound to any
 * time before the erasure. They also tell which contents the place had in states that were pruned, or that an
 * interrupted erasure has rewritten.
 */

import { forEachOf } from "../../../core/async/concurrently.ts";
import { hasCode } from "../../../core/errors.ts";
import { CHANGES } from "../changes/change-file.ts";
import { CONTENTS, contentAt, tableKeyOf } from "../contents.ts";
import { EXTENSION, readLines } from "../line-file.ts";
import { FORMAT, SNAPSHOTS } from "../snapshot.ts";
import type { FormerVersion, FormerVersions, Target } from "../targets/target.ts";
import { isErased } from "./erased-lines.ts";
import type { Survey, SurveyOptions } from "./survey.ts";

const CONCURRENCY = 8;

export interface FormerVersionsOptions extends SurveyOptions {
  readonly survey: Survey;
  /** Called for whatever may still hold bytes of the place. */
  readonly onProblem: (problem: string) => void;
  readonly onNote: (text: string) => void;
}

/** Must follow the deletion of the contents. Resolves with the number of versions that it has deleted. */
export async function eraseFormerVersions(options: FormerVersionsOptions): Promise<number> {
  const { target, place, onProblem } = options;
  const versions = target.formerVersions;
  if (!versions) return 0;
  try {
    if (!("blob" in place)) await addFormerLines(versions, options);
    return await deleteContents(versions, options);
  } catch (error) {
    if (!hasCode(error, "FORBIDDEN")) throw error;
    onProblem(
      `if the bucket has versioning, it still has the bytes, because its versions can't be read: ${error.message}. ` +
        "Repeat the command with a key that has s3:ListBucketVersions, s3:GetObjectVersion and s3:DeleteObjectVersion",
    );
    return 0;
  }
}

async function addFormerLines(versions: FormerVersions, options: FormerVersionsOptions): Promise<void> {
  const { target, place, survey, signal, onProblem, onNote } = options;
  let isStillNamed = false;
  const read = async (version: FormerVersion) => {
    signal?.throwIfAborted();
    if (!version.path.endsWith(EXTENSION)) return;
    const asItWas = Object.create(target, { get: { value: () => versions.get(version) } }) as Target;
    try {
      for await (const _line of readLines(asItWas, version.path, FORMAT)); // verifies the checksum before any line is used
      for await (const line of readLines(asItWas, version.path, FORMAT)) {
        if (!isErased(line, place)) continue;
        survey.noteErased(line);
        isStillNamed = true;
      }
    } catch (error) {
      if (hasCode(error, "NOT_FOUND")) return; // it has just expired
      if (!hasCode(error, "CORRUPT")) throw error;
      onProblem(`the contents that only the version ${version.id} of a file names may remain: ${error.message}`);
    }
  };
  for (const folder of [SNAPSHOTS, CHANGES]) await forEachOf(versions.list(folder), CONCURRENCY, read);
  if (isStillNamed) {
    onNote("noncurrent versions of the backup's files keep the object keys and metadata until the bucket expires them");
  }
}

async function deleteContents(versions: FormerVersions, options: FormerVersionsOptions): Promise<number> {
  const { survey, signal, onProblem } = options;
  let count = 0;
  for await (const version of oneBehind(versions.list(CONTENTS))) {
    signal?.throwIfAborted();
    const hash = contentAt(version.path);
    if (hash === null || !survey.erased.has(tableKeyOf(hash)) || survey.kept.has(tableKeyOf(hash))) continue;
    const obstacle = await versions.delete(version);
    if (obstacle === null) count++;
    else onProblem(`${version.storedPath ?? version.path} (version ${version.id}): ${obstacle}`);
  }
  return count;
}

/**
 * Yields each version only after the next one is listed. A page begins after the last version of the one before it, and
 * some servers can't find that place once the version is deleted.
 */
async function* oneBehind(versions: AsyncIterable<FormerVersion>): AsyncGenerator<FormerVersion> {
  let held: FormerVersion | undefined;
  for await (const version of versions) {
    if (held) yield held;
    held = version;
  }
  if (held) yield held;
}
