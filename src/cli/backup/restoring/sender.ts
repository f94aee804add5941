import { isDeepStrictEqual } from "node:util";
import type { AccessRequest, RestoreLine } from "../../../api/schemas/backup.ts";
import { pathTo } from "../../../api/schemas/routes.ts";
import type { Cask } from "../../../client/cask-on-node.ts";
import { CaskError, hasCode } from "../../../core/errors.ts";
import { hexOf, type Key } from "../../../core/key.ts";
import type { SealedPolicy } from "../../../model/iam/iam-records.ts";
import { readContent } from "../contents.ts";
import { paced, type Rate } from "../streams/paced.ts";
import { plainFetch } from "../streams/plain-fetch.ts";
import type { Target } from "../targets/target.ts";

const SAMPLE_MIN_COUNT = 16;

/** Streams saved contents from the target to the cluster. */
export class Sender {
  sentBytes = 0;
  private readonly cask: Cask;
  private readonly target: Target;
  private readonly rate: Rate;
  private readonly sentBlobs = { count: 0, bytes: 0 };

  constructor(cask: Cask, target: Target, rate: Rate) {
    this.cask = cask;
    this.target = target;
    this.rate = rate;
  }

  async sendLine(line: RestoreLine, contents: readonly string[] = []): Promise<void> {
    const first = Buffer.from(`${JSON.stringify(line)}\n`);
    const read = this.read.bind(this);
    async function* body() {
      yield first;
      yield* read(contents);
    }
    const isStored = await this.request("POST", pathTo("backup"), body);
    if (!isStored) throw new CaskError("NOT_BUILT", "the server has no /backup/: is it a cask node?");
  }

  sendAccess(access: AccessRequest): Promise<void> {
    return this.sendLine({ access });
  }

  /** Only a node can decrypt the policies. It stores nothing, and rejects with BAD_REQUEST if it can't tell. */
  async haveSameText(a: SealedPolicy, b: SealedPolicy): Promise<boolean> {
    if (isDeepStrictEqual(a, b)) return true;
    try {
      await this.sendAccess({ kind: "comparePolicies", policies: [a, b] });
      return true;
    } catch (error) {
      if (hasCode(error, "PRECONDITION_FAILED")) return false;
      throw error;
    }
  }

  /**
   * Estimates the size of the next blob, which no snapshot records. Blobs come in the order of their hashes, so those
   * that were sent are a random sample. Returns undefined while that is too small.
   */
  expectedBlobBytes(): number | undefined {
    const { count, bytes } = this.sentBlobs;
    return count < SAMPLE_MIN_COUNT ? undefined : bytes / count;
  }

  /** Rejects with DELETED if the cluster bans the blob. */
  async sendBlob(key: Key): Promise<void> {
    const { sentBlobs } = this;
    const read = this.read.bind(this);
    async function* body() {
      for await (const chunk of read([hexOf(key)])) {
        sentBlobs.bytes += chunk.length;
        yield chunk;
      }
      sentBlobs.count++;
    }
    const isStored = await this.request("PUT", pathTo("backup-content", key), body);
    if (!isStored) throw new CaskError("DELETED", "an operator has permanently deleted this blob");
  }

  /** If the target can't be read, rejects with its error, and the node stores nothing. */
  private async request(method: string, path: string, read: () => AsyncIterable<Uint8Array>): Promise<boolean> {
    let problem: CaskError | null = null;
    async function* body() {
      problem = null;
      try {
        yield* read();
      } catch (error) {
        problem = error as CaskError;
        throw error;
      }
    }
    const response = await this.cask.requests.send(path, {
      method,
      headers: { "content-type": "application/octet-stream" },
      body,
      readError: () => problem,
      fetch: plainFetch,
    });
    await response?.arrayBuffer();
    return response !== null;
  }

  private async *read(contents: readonly string[]): AsyncGenerator<Uint8Array> {
    for (const hash of contents) {
      for await (const chunk of paced(readContent(this.target, hash), this.rate)) {
        yield chunk;
        this.sentBytes += chunk.length;
      }
    }
  }
}
