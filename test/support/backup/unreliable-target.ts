import type { Target } from "../../../src/cli/backup/targets/target.ts";

/** Lets a target lie about the files that it has, as an eventually consistent provider or a faulty proxy does. */
export class UnreliableTarget implements Target {
  readonly name: string;
  /** Asked for each file of each listing. */
  isUnlisted: (path: string) => boolean = () => false;
  /** Asked for each read. */
  isUnfound: (path: string) => boolean = () => false;
  /** Called after each write. */
  onStored: (path: string) => void = () => undefined;
  private readonly honest: Target;

  constructor(honest: Target) {
    this.name = honest.name;
    this.honest = honest;
  }

  async put(path: string, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    await this.honest.put(path, chunks);
    this.onStored(path);
  }

  async get(path: string): Promise<AsyncIterable<Uint8Array> | null> {
    return this.isUnfound(path) ? null : this.honest.get(path);
  }

  async *list(folder: string): AsyncGenerator<string> {
    for await (const path of this.honest.list(folder)) if (!this.isUnlisted(path)) yield path;
  }

  delete(path: string): Promise<void> {
    return this.honest.delete(path);
  }

  exists(path: string): Promise<boolean> {
    return this.honest.exists(path);
  }
}

/** Returns a test that holds only the first time that it is asked about each path with this beginning. */
export function onceFor(beginning: string): (path: string) => boolean {
  const asked = new Set<string>();
  return (path) => {
    if (!path.startsWith(beginning) || asked.has(path)) return false;
    asked.add(path);
    return true;
  };
}
