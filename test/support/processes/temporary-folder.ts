import { statfsSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

const MEMORY = "/dev/shm";

/** In memory if there is room, where syncing takes no time. */
function parent(): string {
  try {
    const { bavail, bsize } = statfsSync(MEMORY);
    return bavail * bsize >= 2 ** 30 ? MEMORY : tmpdir();
  } catch {
    return tmpdir();
  }
}

/** Temporary folders that are deleted after the test file, even if a test fails. */
export class TemporaryFolders {
  private readonly made: string[] = [];
  readonly parent: string;

  /** For programs, pass `tmpdir()`: those in memory may not be allowed to run. */
  constructor(within = parent()) {
    this.parent = within;
  }

  async make(): Promise<string> {
    const folder = await mkdtemp(join(this.parent, "cask-test-"));
    this.made.push(folder);
    return folder;
  }

  async removeAll(): Promise<void> {
    await Promise.all(this.made.splice(0).map((folder) => rm(folder, { recursive: true, force: true })));
  }
}

/** Changes the working folder meanwhile. A preview of a start looks into `./data`, which `npm start` may have filled. */
export async function inFolder<T>(folder: string, work: () => Promise<T>): Promise<T> {
  const before = process.cwd();
  process.chdir(folder);
  try {
    return await work();
  } finally {
    process.chdir(before);
  }
}
