import type { Target } from "../../../src/cli/backup/targets/target.ts";
import { streamOf } from "../fakes/stub.ts";

export interface MeasuredTarget extends Target {
  /** The files as they are stored, which may be encrypted. */
  readonly files: ReadonlyMap<string, Buffer>;
  readonly sizeBytes: number;
  readonly receivedBytes: number;
}

export class MemoryTarget implements MeasuredTarget {
  readonly name = "memory";
  readonly files = new Map<string, Buffer>();
  /** The bytes of all files that were ever stored. */
  receivedBytes = 0;

  get sizeBytes(): number {
    return [...this.files.values()].reduce((sum, { length }) => sum + length, 0);
  }

  async put(path: string, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const all: Uint8Array[] = [];
    for await (const chunk of chunks) all.push(chunk);
    const bytes = Buffer.concat(all);
    this.files.set(path, bytes);
    this.receivedBytes += bytes.length;
  }

  async get(path: string): Promise<AsyncIterable<Uint8Array> | null> {
    const bytes = this.files.get(path);
    return bytes ? streamOf(bytes) : null;
  }

  list(folder: string): AsyncIterable<string> {
    return streamOf(...[...this.files.keys()].filter((path) => path.startsWith(folder)));
  }

  async delete(path: string): Promise<void> {
    this.files.delete(path);
  }

  async exists(path: string): Promise<boolean> {
    return this.files.has(path);
  }
}
