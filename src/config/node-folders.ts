import { existsSync } from "node:fs";
import path from "node:path";
import { networkShareOf, SHARE_REMEDY } from "../core/network-share.ts";
import type { Config } from "./config.ts";
import { assertMounted } from "./expected-mounts.ts";
import { cannotStart } from "./minio/variables.ts";

type FolderSettings = Pick<Config, "CASK_BACKEND" | "CASK_DISK_BACKEND_ROOT" | "CASK_STATE_DIR">;

/** The folders in which a node keeps data. */
export function foldersOf(config: FolderSettings): string[] {
  const blobFolders = config.CASK_BACKEND === "disk" ? [config.CASK_DISK_BACKEND_ROOT] : [];
  return [...new Set([config.CASK_STATE_DIR, ...blobFolders])];
}

/** Rejects with BAD_CONFIG if a plain node would put its data where it is not safe. Changes nothing. */
export async function assertSafeFolders(config: FolderSettings): Promise<void> {
  for (const folder of foldersOf(config)) await assertMounted(folder);
  refuseNewMetadataOnShare(config.CASK_STATE_DIR);
}

/**
 * Throws BAD_CONFIG. A database that is on a share already still opens, because a refusal would not make it safer, and
 * would end the service at an upgrade.
 */
export function refuseNewMetadataOnShare(stateFolder: string): void {
  const share = networkShareOf(stateFolder);
  if (share === null || existsSync(path.join(stateFolder, "files.sqlite"))) return;
  throw cannotStart(
    `the metadata database in ${stateFolder} would be on ${share}, which SQLite does not support. ${SHARE_REMEDY}`,
  );
}
