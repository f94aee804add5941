import { hasCode } from "../../../core/errors.ts";
import type { Target } from "../targets/target.ts";
import { type ChangeFile, isComplete, verifyChanges } from "./change-file.ts";

/** A change file and its ancestors, the oldest first. The empty chain stands for the snapshot alone. */
export type Chain = readonly ChangeFile[];

/**
 * Returns the chain of the newest of `files` that is intact, together with all its ancestors. Calls `onDamaged` once
 * for each damaged or missing file that stands in the way of a newer chain. Rejects if the target fails.
 */
export async function newestIntactChain(
  target: Target,
  files: readonly ChangeFile[],
  onDamaged: (problem: string) => void = () => undefined,
): Promise<Chain> {
  const broken = new Set<string>();
  const chainOf = async (file: ChangeFile): Promise<Chain | null> => {
    if (broken.has(file.name)) return null;
    const header = await verifyChanges(target, file).catch((error: unknown) => {
      if (!hasCode(error, "CORRUPT") && !hasCode(error, "NOT_FOUND")) throw error;
      onDamaged(error.message);
      return null;
    });
    const ancestors = header?.parent ? await chainOf({ snapshot: file.snapshot, name: header.parent }) : [];
    if (header && ancestors) return [...ancestors, file];
    broken.add(file.name);
    return null;
  };
  const newestOf = async (candidates: readonly ChangeFile[]): Promise<Chain> => {
    for (const file of candidates.toReversed()) {
      const chain = await chainOf(file);
      if (chain) return chain;
    }
    return [];
  };
  const chain = await newestOf(files);
  const last = chain.at(-1);
  if (!last || isComplete(last)) return chain;
  // The objects that a partial file leaves out must keep their last saved versions. Another runner may have saved these
  // after the file's parent, so it is applied to the newest complete state. It has all other changes since then too.
  return [...(await newestOf(files.filter(isComplete))), last];
}
