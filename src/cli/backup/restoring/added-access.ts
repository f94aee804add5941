/** For `--rollback-access`: closes the public versions that the state lacks, such as an intruder's copy of a secret. */

import { ignoring } from "../../../core/errors.ts";
import { stemOf } from "../../../model/metadata/store/order.ts";
import { hasData, type Saved, type SavedData } from "../lines.ts";
import { isListedVersion, type Listed, type ListedObject } from "../listing.ts";
import { ListingCursor } from "./listed-objects.ts";
import type { Step } from "./object-restore.ts";
import type { RestoreRun } from "./restore-run.ts";
import { groupedByObject } from "./versions.ts";

/** What a state has of one object key. */
interface SavedKey {
  readonly bucket: string;
  readonly name: string;
  readonly current: SavedData | undefined;
  /** The versions that the restore recognizes by their ids. */
  readonly history: readonly SavedData[];
}

export interface AddedAccessSources {
  readonly lines: AsyncIterable<Saved>;
  readonly metadata: AsyncIterable<Listed>;
  /** Gets `bucket/key`. */
  readonly isSelected: (path: string) => boolean;
}

/** Yields a step for each version with the ACL `public-read` that the state does not account for. */
export async function* closingSteps(run: RestoreRun, sources: AddedAccessSources): AsyncGenerator<Step> {
  const savedKeys = new ListingCursor(savedKeysIn(sources.lines));
  for await (const line of sources.metadata) {
    if (!isListedVersion(line) || line.file.details.acl !== "public-read") continue;
    const version = line.file;
    if (!sources.isSelected(`${version.bucket}/${version.name}`)) continue;
    const saved = await savedKeys.find(version);
    if (saved && accountsFor(saved, version, line.kind === "current")) continue;
    yield { run: () => makePrivate(run, version), sizeBytes: 0 };
  }
}

/** Whether the object was public in the state too, or `ObjectAccess.rollBack` gives this version its saved ACL. */
function accountsFor({ current, history }: SavedKey, version: ListedObject, isCurrent: boolean): boolean {
  if (current && (isCurrent || current.file.acl === "public-read")) return true;
  return history.some(({ id }) => stemOf(id) === stemOf(version.id));
}

function makePrivate(run: RestoreRun, { bucket, name, id }: ListedObject) {
  if (run.isFirstMention("added public ACL", bucket)) {
    const change = run.isDry ? "would become" : "become";
    run.note(`${bucket}: public objects that are not in the snapshot, such as ${name}, ${change} private`);
  }
  // A version that has been deleted meanwhile is not public either.
  const send = () =>
    run.sender.sendAccess({ kind: "setAcl", bucket, name, id, acl: "private" }).catch(ignoring("NOT_FOUND"));
  return run.attempt(`the ACL of ${bucket}/${name}`, send);
}

async function* savedKeysIn(lines: AsyncIterable<Saved>): AsyncGenerator<SavedKey> {
  for await (const saved of groupedByObject(lines)) {
    if (saved.kind === "current")
      yield { bucket: saved.file.bucket, name: saved.file.name, current: saved, history: [] };
    if (saved.kind !== "history") continue;
    const history = saved.lines.flatMap((line) => (hasData(line) ? line : []));
    yield { bucket: saved.bucket, name: saved.name, current: history.find(({ kind }) => kind === "current"), history };
  }
}
