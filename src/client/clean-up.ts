import { CaskError, hasCode } from "../core/errors.ts";
import type { NodeRequests } from "./node-requests.ts";

const BATCH_MAX_COUNT = 1_000;

export interface CleanUpOptions {
  /** Blobs that were uploaded within this time before the clean-up stay, and so do those uploaded during it. */
  readonly olderThanMs: number;
  readonly signal?: AbortSignal;
}

export interface KeptBlob {
  readonly key: string;
  /**
   * `recent`: it may have been uploaded too recently. `object`: it is the data of an object. `unreadable`: a node could
   * not read its replica.
   */
  readonly reason: "recent" | "object" | "unreadable";
}

export interface CleanUpResult {
  /** The hashes that are not stored any more. */
  readonly deleted: string[];
  readonly kept: KeptBlob[];
}

/** Deletes blobs beside running uploads. Begin it before you ask your database which blobs are unused. */
export class CleanUp {
  private readonly requests: NodeRequests;
  private readonly run: string;

  static async begin(requests: NodeRequests, { olderThanMs, signal }: CleanUpOptions): Promise<CleanUp> {
    const { run } = await post<{ run: string }>(requests, "/blobs/clean-up/", { older_than_ms: olderThanMs }, signal);
    return new CleanUp(requests, run);
  }

  private constructor(requests: NodeRequests, run: string) {
    this.requests = requests;
    this.run = run;
  }

  /**
   * With `dryRun`, it deletes nothing, and returns what would happen. Rejects with DONT_KNOW unless all nodes respond.
   */
  async delete(
    keys: readonly string[],
    { dryRun = false, signal }: { readonly dryRun?: boolean; readonly signal?: AbortSignal } = {},
  ): Promise<CleanUpResult> {
    const result: CleanUpResult = { deleted: [], kept: [] };
    for (let at = 0; at < keys.length; at += BATCH_MAX_COUNT) {
      const fields = { run: this.run, keys: keys.slice(at, at + BATCH_MAX_COUNT), dry_run: dryRun };
      const { deleted, kept } = await post<CleanUpResult>(this.requests, "/blobs/clean-up/delete/", fields, signal);
      result.deleted.push(...deleted);
      result.kept.push(...kept);
    }
    return result;
  }
}

async function post<T>(requests: NodeRequests, path: string, fields: object, signal?: AbortSignal): Promise<T> {
  const body = () => new Blob([JSON.stringify(fields)], { type: "application/json" });
  try {
    return await requests.json<T>(path, { method: "POST", body, signal });
  } catch (error) {
    if (!hasCode(error, "NO_ROUTE")) throw error;
    throw new CaskError("NOT_BUILT", `${requests.node} can't clean up blobs: upgrade all nodes`);
  }
}
