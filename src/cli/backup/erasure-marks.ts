/**
 * Tells a continuous backup that `cask backup erase` has changed the target.
 *
 * Its process remembers which versions the target has, and names their contents in new change files without looking for
 * them. After an erasure, such a file could name a deleted content. And an object that was erased while the cluster
 * still has it would be missing from all later states, because it has not changed. So an erasure leaves a mark before
 * it changes anything, each snapshot records the marks that preceded it, and no changes are added to a snapshot that
 * lacks a mark.
 */

import { SystemRandom } from "../../core/random.ts";
import { type Header, SNAPSHOTS } from "./snapshot.ts";
import type { Target } from "./targets/target.ts";

/** The marks are among the snapshots, because each round lists these anyway. */
const MARK_PREFIX = `${SNAPSHOTS}erasure-`;
const MARK_PATH = /^snapshots\/erasure-[0-9a-f]+$/;
const ID_BYTES = 8;

/** Returns the ids of the marks in a listing of the snapshots' folder. */
export function erasureMarksIn(paths: Iterable<string>): string[] {
  return [...paths].flatMap((path) => (MARK_PATH.test(path) ? path.slice(MARK_PREFIX.length) : [])).sort();
}

export async function listErasureMarks(target: Target): Promise<string[]> {
  const paths: string[] = [];
  for await (const path of target.list(SNAPSHOTS)) paths.push(path);
  return erasureMarksIn(paths);
}

/** Returns `Header.erasures` for a new snapshot. The caller must hold a lock. */
export async function erasuresSoFar(target: Target): Promise<Header["erasures"]> {
  const marks = await listErasureMarks(target);
  return marks.length > 0 ? marks : undefined;
}

/** Whether a snapshot was made before one of these erasures. */
export function precedesErasure({ erasures = [] }: Pick<Header, "erasures">, marks: readonly string[]): boolean {
  return marks.some((mark) => !erasures.includes(mark));
}

/** Leaves a new mark in place of the former ones. The caller must hold the lock for a removal. */
export async function markErasure(target: Target): Promise<void> {
  const former = await listErasureMarks(target);
  async function* text() {
    yield Buffer.from("An erasure has changed the snapshots that don't name this file\n");
  }
  await target.put(MARK_PREFIX + new SystemRandom().hex(ID_BYTES), text());
  for (const mark of former) await target.delete(MARK_PREFIX + mark);
}
