import { CaskError, hasCode } from "../core/errors.ts";
import type { NodeRequests } from "./node-requests.ts";

const BATCH_MAX_COUNT = 1_000;

export const CLEAN_UP_DEFAULTS = { olderThanMs: 7 * 86_400_000, upTo: 0.1 };

export interface CleanUpOptions {
  /** A blob is deleted only by a list that was made this long after its mark. A week by default. */
  readonly olderThanMs?: number;
  /** The run fails once it has been given more than this share of the blobs or of their bytes. 0.1 by default. */
  readonly upTo?: number;
  /** Identifies one export. Runs with the same text count as one list, so a run that broke off can be repeated. */
  readonly list?: string;
  readonly signal?: AbortSignal;
}

export interface DeleteOptions {
  /** How long before the run began you asked your database, if you did not ask afterwards. */
  readonly listAgeMs?: number;
  /** Changes nothing, and returns what would happen to each blob, apart from the limit `upTo`. */
  readonly dryRun?: boolean;
  readonly signal?: AbortSignal;
}

export interface KeptBlob {
  readonly key: string;
  /**
   * - `marked`: this run has marked it.
   * - `read`: the same, but a client has read it since an earlier mark. So it is probably in use.
   * - `recent`: its mark is too recent.
   * - `used`: it came into use while it was being deleted.
   * - `object`: it is the data of an object.
   * - `unreadable`: a node could not read its replica.
   */
  readonly reason: "marked" | "read" | "recent" | "used" | "object" | "unreadable";
  /** For the first three reasons: a list that is made after this time can delete the blob. */
  readonly due?: string;
}

export interface CleanUpResult {
  /** The hashes that are not stored any more. */
  readonly deleted: string[];
  readonly kept: KeptBlob[];
}

/**
 * One run of a clean-up. Begin it before you ask your database which blobs are unused, and give it all of them: a blob
 * that it does not get counts as used, and loses its mark.
 */
export class CleanUp {
  private readonly requests: NodeRequests;
  private readonly run: string;

  static async begin(requests: NodeRequests, { olderThanMs, upTo, list, signal }: CleanUpOptions): Promise<CleanUp> {
    // Nodes of 0.11, which would delete at once, refuse `up_to`. So it is sent even if it is the default.
    const fields = { older_than_ms: olderThanMs, up_to: upTo ?? CLEAN_UP_DEFAULTS.upTo, list };
    const { run } = await post<{ run: string }>(requests, "/blobs/clean-up/", fields, signal);
    return new CleanUp(requests, run);
  }

  private constructor(requests: NodeRequests, run: string) {
    this.requests = requests;
    this.run = run;
  }

  /**
   * Marks the blobs, or deletes them if their marks are old enough. Rejects with DONT_KNOW unless all nodes respond.
   */
  async delete(keys: readonly string[], { listAgeMs = 0, dryRun = false, signal }: DeleteOptions = {}) {
    const result: CleanUpResult = { deleted: [], kept: [] };
    let at = 0;
    // Even without keys, the nodes must learn of this list, which names all blobs that they have marked.
    do {
      const batch = keys.slice(at, at + BATCH_MAX_COUNT);
      const fields = { run: this.run, keys: batch, list_age_ms: listAgeMs, dry_run: dryRun };
      const { deleted, kept } = await post<CleanUpResult>(this.requests, "/blobs/clean-up/delete/", fields, signal);
      result.deleted.push(...deleted);
      result.kept.push(...kept);
      at += BATCH_MAX_COUNT;
    } while (at < keys.length);
    return result;
  }
}

/** Withdraws the marks of blobs that are in use. It needs no run, and works while nodes are down. */
export async function keepBlobs(requests: NodeRequests, keys: IteratorObject<string>): Promise<void> {
  for (;;) {
    const batch: string[] = [];
    for (let next = keys.next(); !next.done; next = keys.next()) if (batch.push(next.value) === BATCH_MAX_COUNT) break;
    const answer = await post<{ has_marks: boolean }>(requests, "/blobs/clean-up/keep/", { keys: batch });
    if (!answer.has_marks || batch.length < BATCH_MAX_COUNT) return;
  }
}

async function post<T>(requests: NodeRequests, path: string, fields: object, signal?: AbortSignal): Promise<T> {
  const body = () => new Blob([JSON.stringify(fields)], { type: "application/json" });
  try {
    return await requests.json<T>(path, { method: "POST", body, signal });
  } catch (error) {
    const lacksField = hasCode(error, "BAD_REQUEST") && error.message.includes("is not supported");
    if (!(lacksField || hasCode(error, "NO_ROUTE"))) throw error;
    throw new CaskError("NOT_BUILT", `${requests.node} can't mark blobs for a clean-up: upgrade all nodes`);
  }
}
