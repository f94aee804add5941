/**
 * A node that was refused as a duplicate leaves a marker file in its state folder, and does not start while that
 * exists. Otherwise a copy that is restarted automatically would take the original's place at the original's next
 * reboot.
 */
import { existsSync } from "node:fs";
import path from "node:path";
import { CaskError } from "../../core/errors.ts";
import { type FileSystem, syncFolder } from "../storage/fs/file-system.ts";

export class RefusedAsDuplicate extends CaskError {
  constructor(stateFolder: string, uuid: string) {
    const file = path.join(stateFolder, markerName(uuid));
    const problem = `this node was refused because another live node had its UUID, ${uuid}`;
    const advice = `If it is a copy, see "Clone production for staging" in docs/staging.md. If the other one is gone for good, delete ${file}`;
    super("UUID_IN_USE", `${problem}. ${advice}`);
  }
}

/** The name has the UUID, so that correcting CASK_UUID lifts the refusal too. */
export function markerName(uuid: string): string {
  return `duplicate-of-${uuid}`;
}

/** The file is empty, so that it needs no free space. */
export async function markAsDuplicate(files: FileSystem, stateFolder: string, uuid: string): Promise<void> {
  const handle = await files.open(path.join(stateFolder, markerName(uuid)), "w");
  await handle.close();
  await syncFolder(files, stateFolder);
}

export function assertNotDuplicate(stateFolder: string, uuid: string): void {
  if (existsSync(path.join(stateFolder, markerName(uuid)))) throw new RefusedAsDuplicate(stateFolder, uuid);
}
