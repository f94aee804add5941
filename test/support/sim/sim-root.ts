import type { Random } from "../../../src/core/random.ts";
import type { DiskBackend } from "../../../src/dht/storage/disk/disk-backend.ts";
import type { FileSystem } from "../../../src/dht/storage/fs/file-system.ts";
import { Layout } from "../../../src/dht/storage/fs/layout.ts";
import { openTiers } from "../storage/real-tiers.ts";
import type { SimDisk } from "./sim-disk.ts";
import type { SimProcess } from "./sim-process.ts";

/** The data folder of a simulated node. */
export const SIM_ROOT = "/data/node";
export const SIM_LAYOUT = new Layout(SIM_ROOT);

export interface SimRootOptions {
  readonly random: Random;
  readonly process?: SimProcess;
  /** Wraps the file system to add a defect. */
  readonly through?: (files: FileSystem) => FileSystem;
  readonly onNotice?: (message: string) => void;
}

/** Opens the production backend on a simulated disk for one process. */
export function openSimRoot(
  disk: SimDisk,
  { random, process = disk.start(), through = (files) => files, onNotice = () => undefined }: SimRootOptions,
): Promise<DiskBackend> {
  const { takeLock } = process;
  return openTiers(SIM_ROOT, "files", { random, onNotice, files: through(process.files), takeLock });
}
