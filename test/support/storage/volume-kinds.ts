import { execFile } from "node:child_process";
import { appendFile, mkdir } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { KIB, MIB } from "../../../src/core/limits.ts";
import { isNoSpace } from "../../../src/dht/storage/fs/storage-error.ts";
import { FILE_SYSTEMS, makeImage, makeImageOf, unmount, whileMounted } from "./loop-disk.ts";

const execute = promisify(execFile);

/** `quota` is a limit on a far larger Btrfs volume. `mergerfs` has one ext4 branch, and no shared memory maps. */
export const VOLUME_KINDS = [...FILE_SYSTEMS, "quota", "mergerfs"] as const;
export type VolumeKind = (typeof VOLUME_KINDS)[number];

const BEHIND_QUOTA_BYTES = 4_096 * MIB;

export interface VolumeOptions {
  readonly kind: VolumeKind;
  readonly sizeBytes: number;
  /** A folder for the image. */
  readonly scratch: string;
  readonly mounted: string;
}

/** Calls `work` while a new, empty volume is mounted. */
export async function onVolume(options: VolumeOptions, work: () => Promise<void>): Promise<void> {
  const { kind, sizeBytes, scratch, mounted } = options;
  const image = join(scratch, "image");
  switch (kind) {
    case "ext4":
      await makeImage(image, sizeBytes, ["-b", "4096"]);
      return whileMounted(image, mounted, work, ["nobarrier"]);
    case "xfs":
    case "btrfs":
      await makeImageOf(kind, image, sizeBytes);
      return whileMounted(image, mounted, work, kind === "btrfs" ? ["nobarrier"] : []);
    case "quota":
      return onVolume({ ...options, kind: "btrfs", sizeBytes: sizeBytes + BEHIND_QUOTA_BYTES }, async () => {
        await execute("btrfs", ["quota", "enable", mounted]);
        await execute("btrfs", ["qgroup", "limit", String(sizeBytes), mounted]);
        await work();
      });
    case "mergerfs": {
      const branch = join(scratch, "branch");
      return onVolume({ ...options, kind: "ext4", mounted: branch }, async () => {
        await mkdir(mounted, { recursive: true });
        await execute("mergerfs", ["-o", "cache.files=off,minfreespace=0,nonempty", branch, mounted]);
        await work().finally(() => unmount(mounted));
      });
    }
  }
}

/**
 * Takes the last byte with the file `other`, as another program would, and returns the kernel's last error. A sync gives
 * back what the file system had reserved in excess, and makes Btrfs need new blocks for mapped pages.
 */
export async function exhaust(mounted: string): Promise<unknown> {
  let refusal: unknown;
  for (const bytes of [MIB, 64 * KIB, 4 * KIB, 512]) {
    try {
      for (;;) await appendFile(join(mounted, "other"), Buffer.alloc(bytes));
    } catch (error) {
      if (!isNoSpace(error)) throw error;
      refusal = error;
    }
    await execute("sync", ["-f", mounted]);
  }
  return refusal;
}
