/** Merges a snapshot and its change files into the lines that a snapshot of that moment would have. */

import { hexOf, keyOfHex } from "../../../core/key.ts";
import { KeyTable } from "../../../dht/storage/key-table.ts";
import type { ObjectLocation } from "../../../model/metadata/protocol/metadata-protocol.ts";
import { type ChangedKey, isVersion, type Line, type Saved, type SavedObject, type SavedVersion } from "../lines.ts";
import { compareLocations } from "../restoring/listed-objects.ts";
import { readSnapshot } from "../snapshot.ts";
import type { Target } from "../targets/target.ts";
import type { Chain } from "./chain.ts";
import { readChanges } from "./change-file.ts";

/** One state of a cluster that a target can restore. */
export interface SavedState {
  /** The snapshot that has the blobs. The chain builds on it or, if the two overlap in time, on an earlier one. */
  readonly snapshot: string;
  readonly chain: Chain;
  /** The blobs of the blob lists that add to the snapshot. */
  readonly blobs?: KeyTable;
}

type ObjectLine = SavedVersion | ChangedKey;

/** Streams the lines of a state, whose chain must be verified. Rejects as `readSnapshot` does. */
export function readState(target: Target, state: SavedState): AsyncGenerator<Saved> {
  const lines = state.chain.length === 0 ? readSnapshot(target, state.snapshot) : mergedLines(target, state);
  const isPlainSnapshot = state.chain.length === 0 && !state.blobs?.count;
  return isPlainSnapshot ? lines : withBlobsAndBans(lines, state.blobs ?? new KeyTable());
}

/** Adds the listed blobs, and leaves out banned ones. In `lines`, all bans precede the blobs, the oldest first. */
async function* withBlobsAndBans(lines: AsyncIterable<Saved>, listed: KeyTable): AsyncGenerator<Saved> {
  const bans = new KeyTable();
  for await (const line of lines) {
    if (line.kind === "ban") {
      if (!isHash(line.ban)) continue;
      if (line.isLifted) bans.delete(keyOfHex(line.ban));
      else bans.insert(keyOfHex(line.ban));
      continue;
    }
    const blob = line.kind === "blob" && isHash(line.blob) ? keyOfHex(line.blob) : undefined;
    if (!blob || !(listed.has(blob) || bans.has(blob))) yield line;
  }
  for (const key of listed.keys()) if (!bans.has(key)) yield { kind: "blob", blob: hexOf(key) };
  for (const key of bans.keys()) yield { kind: "ban", ban: hexOf(key) };
}

/** Only the end of a damaged snapshot reveals its damage, so a hash may be malformed. */
function isHash(text: string): boolean {
  return /^[0-9a-f]{40}$/.test(text);
}

async function* mergedLines(target: Target, { snapshot, chain }: SavedState): AsyncGenerator<Saved> {
  const base = chain[0]?.snapshot ?? snapshot;
  for await (const _line of readSnapshot(target, base)); // the lines of a damaged snapshot may have any form
  const files: AsyncGenerator<Line>[] = [readSnapshot(target, base), ...chain.map((file) => readChanges(target, file))];
  const versioned = new Set<string>();
  // The oldest files are the largest. Merged last, their lines pass through the fewest steps.
  for await (const line of files.reduceRight((newer, older) => overlay(older, newer))) {
    if (line.kind === "changedKey" || (line.kind === "blob" && base !== snapshot)) continue;
    if (line.kind === "bucket" && line.settings.versioning) versioned.add(line.bucket);
    yield line.kind === "current" && versioned.has(line.file.bucket) ? asVersioned(line) : line;
  }
  if (base === snapshot) return;
  for await (const line of readSnapshot(target, snapshot)) if (line.kind === "blob") yield line;
}

/** Enabling versioning changes no object, so an object's line may date from before that. */
function asVersioned({ placement, ...object }: SavedObject): SavedObject {
  return placement ? { ...object, version: placement } : object;
}

/**
 * Lets the settings and object keys of a newer file replace those of an older one. Both are sorted by object key. The
 * bans of the newer file follow those of the older one.
 */
async function* overlay(older: AsyncGenerator<Line>, newer: AsyncGenerator<Line>): AsyncGenerator<Line> {
  const nextOlder = async (): Promise<Line | undefined> => (await older.next()).value;
  try {
    let pending = await nextOlder();
    while (pending && isSetting(pending)) pending = await nextOlder();
    for await (const line of newer) {
      while (line.kind === "ban" && pending && pending.kind !== "blob") {
        yield pending;
        pending = await nextOlder();
      }
      while (line.kind === "changedKey" && pending && isAboutObject(pending)) {
        const order = compareLocations(locationOf(pending), line.key);
        if (order > 0) break;
        if (order < 0) yield pending;
        pending = await nextOlder();
      }
      yield line;
    }
    if (pending) yield pending;
    yield* older;
  } finally {
    await older.return(undefined);
  }
}

function isSetting({ kind }: Line): boolean {
  return kind === "policy" || kind === "accessKey" || kind === "bucket";
}

function isAboutObject(line: Line): line is ObjectLine {
  return line.kind === "changedKey" || isVersion(line);
}

function locationOf(line: ObjectLine): ObjectLocation {
  return line.kind === "changedKey" ? line.key : line.file;
}
