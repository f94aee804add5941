import type { Cask } from "../../client/cask-on-node.ts";
import { CaskError } from "../../core/errors.ts";
import { hexOf, type Key } from "../../core/key.ts";
import type { RestoreLine } from "../../protocol/backup.ts";
import { pathTo } from "../../protocol/routes.ts";
import { readContent } from "../contents.ts";
import { paced, type Rate } from "../streams/paced.ts";
import { plainFetch } from "../streams/plain-fetch.ts";
import type { Target } from "../target.ts";

/** Streams saved contents from the target to the cluster. */
export class Sender {
  sentBytes = 0;
  private readonly cask: Cask;
  private readonly target: Target;
  private readonly rate: Rate;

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
    if (!isStored) throw new CaskError("NOT_BUILT", "a node has no /backup/: upgrade all nodes");
  }

  async sendBlob(key: Key): Promise<void> {
    const isStored = await this.request("PUT", pathTo("file", key), () => this.read([hexOf(key)]));
    if (!isStored) throw new CaskError("DELETED", "an operator deleted these bytes for ever");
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
    for (const sha1 of contents) {
      for await (const chunk of paced(readContent(this.target, sha1), this.rate)) {
        yield chunk;
        this.sentBytes += chunk.length;
      }
    }
  }
}
