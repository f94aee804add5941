import type { Target } from "../../../src/backup/target.ts";
import { streamOf } from "../fakes/stub.ts";

export class MemoryTarget implements Target {
  readonly name = "memory";
  readonly files = new Map<string, Buffer>();

  async put(path: string, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const all: Uint8Array[] = [];
    for await (const chunk of chunks) all.push(chunk);
    this.files.set(path, Buffer.concat(all));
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
