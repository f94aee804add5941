import { SystemClock } from "../core/async/clock.ts";
import { inOrder } from "../core/async/concurrently.ts";
import { RateLimit } from "../core/async/rate-limit.ts";
import { hasCode } from "../core/errors.ts";
import { hexOf, type Key, keyOfHex } from "../core/key.ts";
import { KeyTable } from "../storage/key-table.ts";
import { CONTENTS, contentAt, contentPath, readContent, UnreadableContent } from "./contents.ts";
import { hashesIn } from "./keep.ts";
import { listSnapshots, readSnapshot, type Saved } from "./snapshot.ts";
import { readCatalog } from "./snapshots/catalog.ts";
import { paced } from "./streams/paced.ts";
import type { Target } from "./target.ts";

const CONCURRENCY = 4;

export interface CheckOptions {
  readonly target: Target;
  readonly bytesPerSecond: number;
  /** Delete damaged contents, so that the next backup sends them again. */
  readonly deletesDamaged?: boolean | undefined;
  readonly onProgress?: (bytes: number) => void;
  readonly onNote?: (text: string) => void;
  readonly onProblem: (problem: string) => void;
}

export interface CheckResult {
  /** The names of the snapshots, the oldest first. */
  readonly snapshots: readonly string[];
  readonly contents: number;
  readonly bytes: number;
  readonly problems: number;
}

/**
 * Reads and hashes all contents that any snapshot refers to. For each damaged or missing one, reports an affected
 * object.
 */
export async function checkBackup(options: CheckOptions): Promise<CheckResult> {
  const { target, onProgress } = options;
  const rate = new RateLimit(options.bytesPerSecond, new SystemClock());
  let problems = 0;
  const note = (problem: string) => {
    problems++;
    options.onProblem(problem);
  };
  /** Contents that were not read, or are damaged or missing. */
  const unproven = new KeyTable();
  const snapshots = (await readCatalog(target, options.onNote)).map(({ name }) => name);
  for (const name of snapshots) {
    const addAll = (saved: Saved) => hashesIn(saved).forEach((sha1) => void unproven.insert(keyOfHex(sha1)));
    // The first pass only verifies the checksum, because the lines of a damaged snapshot may have any form.
    await eachLine(target, name, () => undefined)
      .then(() => eachLine(target, name, addAll))
      .catch((error: unknown) => {
        if (hasCode(error, "NOT_FOUND")) return; // a removal has deleted it
        if (!hasCode(error, "CORRUPT")) throw error;
        note(error.message);
      });
  }
  const contents = unproven.count;
  let bytes = 0;
  const check = async (key: Key) => {
    try {
      for await (const chunk of paced(readContent(target, hexOf(key)), rate)) bytes += chunk.length;
      return key;
    } catch (error) {
      const isDamaged = hasCode(error, "KEY_MISMATCH");
      if (error instanceof UnreadableContent) options.onNote?.(error.message);
      else if (!isDamaged && !hasCode(error, "NOT_FOUND")) throw error;
      if (isDamaged && options.deletesDamaged) await target.delete(contentPath(hexOf(key)));
      return null;
    }
  };
  async function* referencedContents() {
    for await (const path of target.list(CONTENTS)) {
      const key = contentAt(path);
      if (key && unproven.has(key)) yield key;
    }
  }
  for await (const key of inOrder(referencedContents(), CONCURRENCY, check)) {
    if (key) unproven.delete(key);
    onProgress?.(bytes);
  }
  // List the snapshots again: a concurrent removal may have deleted some, with the contents that only they used.
  for (const name of unproven.count > 0 ? (await listSnapshots(target)).reverse() : []) {
    const report = (saved: Saved) => {
      for (const sha1 of hashesIn(saved)) {
        if (!unproven.delete(keyOfHex(sha1))) continue;
        note(`${describeLine(saved)} in ${name}: ${contentPath(sha1)} is damaged or missing`);
      }
    };
    await eachLine(target, name, report).catch(() => undefined); // its damage is known
  }
  return { snapshots, contents, bytes, problems };
}

async function eachLine(target: Target, name: string, use: (saved: Saved) => void): Promise<void> {
  for await (const saved of readSnapshot(target, name)) use(saved);
}

function describeLine(saved: Saved): string {
  if ("old" in saved) return `${saved.old.bucket}/${saved.old.name} (version ${saved.id})`;
  return "file" in saved ? `${saved.file.bucket}/${saved.file.name}` : "a blob";
}
