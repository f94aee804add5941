/**
 * With CASK_DISK_BACKEND_ROOT or CASK_STATE_DIR, a drive's data is not in the folder of the command line. A note in
 * that folder says where it is, because the folder would look like a new, empty drive once the setting is lost or its
 * disk is not mounted.
 */

import { access, mkdir, readFile } from "node:fs/promises";
import path from "node:path";
import { OWN_FOLDER, PRIVATE_FOLDER } from "../../../config/minio/folder.ts";
import { TAKEOVER_FILE } from "../../../config/minio/takeover-state.ts";
import { cannotStart } from "../../../config/minio/variables.ts";
import { cannotStartYet } from "../../../config/transient-refusal.ts";
import { replaceFile, systemFiles } from "../../../dht/storage/fs/file-system.ts";

const LOCATION_FILE = "data-location";

export async function saveLocation(folder: string, stateFolder: string): Promise<void> {
  const file = path.join(folder, OWN_FOLDER, LOCATION_FILE);
  const text = `${path.resolve(stateFolder)}\n`;
  if ((await readFile(file, "utf8").catch(() => null)) === text) return;
  await mkdir(path.dirname(file), PRIVATE_FOLDER);
  await replaceFile(systemFiles, file, (handle) => handle.writeFile(text));
}

/** Rejects with BAD_CONFIG if a server has run on `folder` before, but `stateFolder` does not have its state. */
export async function assertStateIsThere(folder: string, stateFolder: string): Promise<void> {
  if (await hasState(stateFolder)) return;
  const ownFolder = path.join(folder, OWN_FOLDER);
  const file = path.join(ownFolder, LOCATION_FILE);
  const settings = "CASK_DISK_BACKEND_ROOT and CASK_STATE_DIR";
  if (await hasState(ownFolder)) {
    throw cannotStart(
      `the data of ${folder} is in ${ownFolder}. Unset ${settings}, or move that folder's contents into ${stateFolder}`,
    );
  }
  if (!(await exists(file))) return;
  const location = (await readFile(file, "utf8")).trim();
  const advice = `Mount its disk and set ${settings} as before, or move the data. To start without it, delete ${file}`;
  throw cannotStartYet(`the data of ${folder} belongs in ${location}, and ${stateFolder} has none. ${advice}`);
}

async function hasState(stateFolder: string): Promise<boolean> {
  const signs = ["layout.json", "files.sqlite", TAKEOVER_FILE];
  return (await Promise.all(signs.map((name) => exists(path.join(stateFolder, name))))).includes(true);
}

function exists(file: string): Promise<boolean> {
  return access(file).then(
    () => true,
    () => false,
  );
}
