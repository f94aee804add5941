import { CaskError, hasCode } from "../../core/errors.ts";
import { type FileDetails, SYSTEM_BUCKET } from "../../metadata/object-version.ts";
import type { Agreement } from "../../metadata/replication/replicator.ts";
import type { Directory } from "../../metadata/store/metadata-store.ts";
import { PARTS, partPrefix, uploadOf } from "../../metadata/store/schema.ts";

/** Sorts before the numbers of parts. So lists of parts skip a claim, but it ends with them. */
const CLAIM = "-";

/** Stands for the node of a completion with a condition, which any decider may publish. No UUID is empty. */
const DECIDER = "";

const PAGE_COUNT = 1_000;

const EMPTY: FileDetails = { parts: [], sha1: "", type: null, headers: {}, metadata: {}, modifiedMs: 0 };

/**
 * Orders the completions of an upload in parts and its abort. A completion settles a *claim*, which names who may
 * publish the file, and then looks for an abort. An abort settles the end of the upload, and then looks for claims.
 * So at least one of them sees the other, and an abort without a claim needs only the quorum.
 */
export class UploadClaims {
  private readonly directory: Directory;
  private readonly agreement: Agreement;

  constructor({ directory, agreement }: { readonly directory: Directory; readonly agreement: Agreement }) {
    this.directory = directory;
    this.agreement = agreement;
  }

  /** Afterwards, this node has each abort of the upload that can miss the claim. */
  async claim(uploadId: string, isConditional: boolean): Promise<void> {
    const { directory, agreement } = this;
    if (agreement.isAlone) return;
    const name = partPrefix(uploadId) + CLAIM + (isConditional ? DECIDER : agreement.self);
    const store = async () => {
      const id = directory.newId();
      const details = JSON.stringify(EMPTY);
      await directory.write("begin", { id, bucket: SYSTEM_BUCKET, name, expiresMs: null, sizeBytes: 0, details });
      await directory.write("publish", id);
    };
    await agreement.write({ needs: "nothing", store });
    await this.becomeCurrent();
  }

  /**
   * Must be called when the end of the uploads is settled. Afterwards, this node has each file that they become.
   * Rejects with DONT_KNOW or TOO_FEW_COPIES.
   */
  async outlast(uploadIds: readonly string[]): Promise<void> {
    const { agreement } = this;
    await this.becomeCurrent();
    for (const id of uploadIds) {
      for (const name of this.claimsOf(id)) {
        const node = name.slice(partPrefix(id).length + CLAIM.length);
        if (node !== DECIDER) {
          const silent = await agreement.exchangeWith(node);
          if (silent.length === 0) continue;
          throw new CaskError("DONT_KNOW", `the upload may have been completed at ${silent.join(", ")}: try again`);
        }
        // This decision finishes or replaces each earlier proposal. Later deciders know that the upload has ended.
        const change = { bucket: SYSTEM_BUCKET, name, expected: "present", id: null };
        await agreement.decide(change).catch((error: unknown) => {
          if (!hasCode(error, "PRECONDITION_FAILED")) throw error; // another abort has made it
        });
        await this.becomeCurrent();
      }
    }
  }

  /** Returns the ids of all uploads with a claim. */
  *claimed(): Generator<string> {
    for (let from: string | null = ""; from !== null; ) {
      const page = this.directory.table.list(SYSTEM_BUCKET, { prefix: PARTS, delimiter: "/", from, limit: PAGE_COUNT });
      yield* page.folders.flatMap((folder) => uploadOf(folder) ?? []).filter((id) => this.claimsOf(id).length > 0);
      from = page.next as string | null;
    }
  }

  /** At most one for each node, and one for the deciders. */
  private claimsOf(uploadId: string): string[] {
    const prefix = partPrefix(uploadId) + CLAIM;
    return this.directory.table.list(SYSTEM_BUCKET, { prefix, limit: PAGE_COUNT + 1 }).files.map(({ name }) => name);
  }

  /** With a low quorum it goes on without that, as all changes do. */
  private async becomeCurrent(): Promise<void> {
    await this.agreement.write({ needs: "order", store: async () => undefined });
  }
}
