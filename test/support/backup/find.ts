import { findSnapshot } from "../../../src/cli/backup/snapshots/find-snapshot.ts";
import type { Target } from "../../../src/cli/backup/targets/target.ts";

/** Returns the name of the snapshot that new nodes would restore. */
export async function nameFound(target: Target, wanted: string): Promise<string> {
  const read = async (lines: AsyncIterable<unknown>) => {
    for await (const _line of lines);
  };
  const ignore = () => undefined;
  return (await findSnapshot(target, { wanted, read, onDamaged: ignore, onNote: ignore })).name;
}
