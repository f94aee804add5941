/**
 * With CASK_DISK_BACKEND_ROOT or CASK_STATE_DIR, a drive's data is not in the folder of the command line. A note in that
 * folder says where it is, because the folder would look like a new, empty drive once the setting is lost.
 */
import { mkdir, readFile } from "node:fs/promises";
import path from "node:path";
import { OWN_FOLDER } from "../../config/minio/folder.ts";
import { cannotStart } from "../../config/minio/variables.ts";
import { replaceFile, systemFiles } from "../../storage/fs/file-system.ts";

export const LOCATION_FILE = "data-location";

export async function saveLocation(folder: string, stateFolder: string): Promise<void> {
  const file = path.join(folder, OWN_FOLDER, LOCATION_FILE);
  const text = `${path.resolve(stateFolder)}\n`;
  if ((await readFile(file, "utf8").catch(() => null)) === text) return;
  await mkdir(path.dirname(file), { recursive: true });
  await replaceFile(systemFiles, file, (handle) => handle.writeFile(text));
}

/** Returns the refusal for a folder that has the note, but not the data. */
export async function dataIsElsewhere(folder: string): Promise<Error> {
  const ownFolder = path.join(folder, OWN_FOLDER);
  const file = path.join(ownFolder, LOCATION_FILE);
  const location = (await readFile(file, "utf8")).trim();
  const advice = `Set CASK_DISK_BACKEND_ROOT or CASK_STATE_DIR as before, or move that folder's contents into ${ownFolder}`;
  return cannotStart(`the data of ${folder} is in ${location}. ${advice}. To start without that data, delete ${file}`);
}
