import { existsSync } from "node:fs";
import path from "node:path";
import { networkShareOf, SHARE_REMEDY } from "../core/system/network-share.ts";
import type { Config } from "./config.ts";
import { assertMounted } from "./expected-mounts.ts";
import { cannotStart } from "./minio/variables.ts";
import { defaultStateFolder } from "./state-folder.ts";

type FolderSettings = Pick<Config, "CASK_BACKEND" | "CASK_DISK_BACKEND_ROOT" | "CASK_STATE_DIR">;

/** The folders in which a node keeps data. */
export function foldersOf(config: FolderSettings): string[] {
  const blobFolders = config.CASK_BACKEND === "disk" ? [config.CASK_DISK_BACKEND_ROOT] : [];
  return [...new Set([config.CASK_STATE_DIR, ...blobFolders])];
}

/** Rejects with BAD_CONFIG if a plain node would put its data where it is not safe. Changes nothing. */
export async function assertSafeFolders(config: FolderSettings & Pick<Config, "CASK_PORT">): Promise<void> {
  for (const folder of foldersOf(config)) await assertMounted(folder);
  refuseNewMetadataOnShare(config.CASK_STATE_DIR);
  refuseChangedBackend(config);
}

/** A disk node whose CASK_BACKEND is changed would leave its identity and its replicas behind without a word. */
function refuseChangedBackend(config: FolderSettings & Pick<Config, "CASK_PORT">): void {
  const { CASK_BACKEND: backend, CASK_DISK_BACKEND_ROOT: root, CASK_STATE_DIR: state } = config;
  if (backend !== "s3" || state !== defaultStateFolder(config.CASK_PORT)) return;
  const hasIdentity = (folder: string) => existsSync(path.join(folder, "node.json"));
  if (!hasIdentity(root) || hasIdentity(state)) return;
  throw cannotStart(
    `${root} belongs to a node with a disk, and CASK_BACKEND=s3 would not move its data. Keep that node running, ` +
      'and start the S3 node beside it with its own CASK_STATE_DIR: see "Move a node" in docs/plain-nodes.md',
  );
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
