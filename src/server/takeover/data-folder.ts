/** Guards cask's data folder, so that a takeover never mixes with or deletes data that a client has seen. */

import { accessSync, constants, existsSync } from "node:fs";
import { readdir, rm } from "node:fs/promises";
import path from "node:path";
import type { Config } from "../../config/config.ts";
import { OWN_FOLDER } from "../../config/minio/folder.ts";
import { MINIO_FOLDER, type TakeoverState } from "../../config/minio/takeover-state.ts";
import { cannotStart } from "../../config/minio/variables.ts";
import { TransientRefusal } from "../../config/transient-refusal.ts";
import { type CaskError, messageOf } from "../../core/errors.ts";
import { Blocker, type Problems, refusal } from "./problems.ts";

/** What a node writes. The folder may be a whole disk, with other files. */
const NODE_FILES =
  /^((cask|node|members|placement|scrub)\.json|files\.sqlite|(sha1|segments|fingerprints|stage|quarantine)$)/;

/** Rejects with BAD_CONFIG unless a copy may begin or go on there. */
export async function assertUsable(folder: string, config: Config, state: TakeoverState | null): Promise<void> {
  const own = [config.CASK_DISK_BACKEND_ROOT, config.CASK_STATE_DIR];
  if (config.CASK_BACKEND !== "disk") throw refusal(folder, "It copies only to a disk: remove CASK_BACKEND");
  const inside = own.find((each) => !path.relative(folder, each).startsWith("."));
  if (inside) throw refusal(folder, `MinIO would take ${inside} for its own: choose a data folder outside the volume`);
  if (state) return;
  const [file] = await nodeFilesOf(config);
  if (file) throw bothHaveData(folder, path.dirname(file));
  // `.cask` shows an earlier run even if the data was elsewhere, because it holds the cluster secret. The empty data
  // folder may then be an unmounted disk.
  const usual = path.join(folder, OWN_FOLDER);
  if (existsSync(own.includes(usual) ? path.join(usual, "cluster-secret") : usual)) {
    const advice = `Mount its disk and set CASK_DISK_BACKEND_ROOT as before, or move ${usual} away to copy MinIO's data again`;
    const why = `cask has run on it before, but ${config.CASK_DISK_BACKEND_ROOT} has no data. ${advice}`;
    throw new TransientRefusal(refusal(folder, why).message);
  }
}

/** Adds a problem for each folder that a start could not write to. */
export function checkWritable(folders: readonly string[], problems: Problems): void {
  for (const existing of new Set(folders.map(nearestExisting))) {
    try {
      accessSync(existing, constants.W_OK);
    } catch (error) {
      problems.add(existing, new Blocker(messageOf(error), `Let the user ${process.getuid?.()} write to ${existing}.`));
    }
  }
}

function nearestExisting(folder: string): string {
  return existsSync(folder) ? folder : nearestExisting(path.dirname(folder));
}

export function bothHaveData(folder: string, dataFolder: string): CaskError {
  return cannotStart(
    `MinIO and cask have different data in ${folder}, and cask can't merge them. To keep cask's data, move ${path.join(folder, MINIO_FOLDER)} out of the way. To copy MinIO's instead, move ${dataFolder}. Delete neither before you have checked the result`,
  );
}

export async function discardCopy(config: Config): Promise<void> {
  for (const file of await nodeFilesOf(config)) await rm(file, { recursive: true, force: true });
}

async function nodeFilesOf({ CASK_DISK_BACKEND_ROOT, CASK_STATE_DIR }: Config): Promise<string[]> {
  const lists = [CASK_DISK_BACKEND_ROOT, CASK_STATE_DIR]
    .filter(existsSync)
    .map(async (folder) =>
      (await readdir(folder)).filter((name) => NODE_FILES.test(name)).map((name) => path.join(folder, name)),
    );
  return (await Promise.all(lists)).flat();
}
