import { CaskError } from "../core/errors.ts";
import type { FileVersion } from "../files/file-version.ts";
import { listSnapshots, readSnapshot } from "./snapshot.ts";
import type { Target } from "./target.ts";

/**
 * The hashes of the parts of files, as the last snapshot has them. A node would have to read the
 * parts to find them out.
 */
export class FormerParts {
  private readonly target: Target;
  private known: Promise<ReadonlyMap<string, readonly string[]>> | undefined;

  constructor(target: Target) {
    this.target = target;
  }

  /** Returns null if the last snapshot does not have this version of the file. */
  async hashesOf({ id }: Pick<FileVersion, "id">): Promise<readonly string[] | null> {
    this.known ??= this.load();
    return (await this.known).get(id) ?? null;
  }

  /** Only files that were uploaded in parts, which are few and large. */
  private async load(): Promise<ReadonlyMap<string, readonly string[]>> {
    const known = new Map<string, readonly string[]>();
    const last = (await listSnapshots(this.target)).at(-1);
    if (last === undefined) return known;
    try {
      for await (const saved of readSnapshot(this.target, last)) {
        if ("file" in saved && saved.file.sha1 === "")
          known.set(
            saved.id,
            saved.contents.map(([sha1]) => sha1),
          );
      }
    } catch (error) {
      if (!(error instanceof CaskError && error.code === "CORRUPT")) throw error;
      known.clear(); // any line may be wrong, and the nodes know all hashes
    }
    return known;
  }
}
