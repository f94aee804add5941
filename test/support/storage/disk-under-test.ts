import type { ByteBudget } from "../../../src/core/memory/byte-budget.ts";
import { SystemRandom } from "../../../src/core/random.ts";
import type { DiskBackend } from "../../../src/dht/storage/disk/disk-backend.ts";
import { Layout } from "../../../src/dht/storage/fs/layout.ts";
import { openTiers } from "./real-tiers.ts";
import { WatchedFiles } from "./watched-files.ts";

export interface DiskUnderTest {
  readonly backend: DiskBackend;
  readonly layout: Layout;
  readonly watched: WatchedFiles;
  readonly notices: string[];
}

/**
 * Opens a disk backend whose system calls can be observed and made to fail. `watched` also covers
 * the calls while it opens.
 */
export async function openDisk(
  root: string,
  { stageBudget, watched = new WatchedFiles() }: { stageBudget?: ByteBudget; watched?: WatchedFiles } = {},
): Promise<DiskUnderTest> {
  const notices: string[] = [];
  const backend = await openTiers(root, "files", {
    random: new SystemRandom(),
    onNotice: (message) => notices.push(message),
    files: watched.files,
    ...(stageBudget ? { stageBudget } : {}),
  });
  watched.calls = [];
  return { backend, layout: new Layout(root), watched, notices };
}
