import { CaskError } from "../../core/errors.ts";
import type { ObjectVersion } from "../../metadata/object-version.ts";
import { hasData, hashesIn, isMultipart } from "../lines.ts";
import { readSnapshot } from "../snapshot.ts";
import type { Target } from "../target.ts";

/** The part hashes of multipart objects, from the last snapshot. Reusing them saves a read on a node for each part. */
export class PreviousPartHashes {
  private readonly target: Target;
  private readonly last: string | undefined;
  private known: Promise<ReadonlyMap<string, readonly string[]>> | undefined;

  /** `last` names the last snapshot of this cluster. */
  constructor(target: Target, last: string | undefined) {
    this.target = target;
    this.last = last;
  }

  /**
   * Returns null if the last snapshot lacks this version. The ETag must match too, because re-encryption changes the
   * parts.
   */
  async hashesOf({ id, details }: Pick<ObjectVersion, "id" | "details">): Promise<readonly string[] | null> {
    this.known ??= this.load();
    return (await this.known).get(`${id} ${details.etag}`) ?? null;
  }

  /** Loads only multipart objects, which are large and therefore few enough to keep in memory. */
  private async load(): Promise<ReadonlyMap<string, readonly string[]>> {
    const known = new Map<string, readonly string[]>();
    const { last } = this;
    if (last === undefined) return known;
    try {
      for await (const saved of readSnapshot(this.target, last)) {
        if (hasData(saved) && isMultipart(saved.file)) known.set(`${saved.id} ${saved.file.etag}`, hashesIn(saved));
      }
    } catch (error) {
      if (!(error instanceof CaskError && error.code === "CORRUPT")) throw error;
      known.clear(); // any line may be wrong, and the nodes know all hashes
    }
    return known;
  }
}
