import { stat } from "node:fs/promises";
import { systemCode } from "../../../core/errors.ts";

const ROOT = 0;

/** How file systems say that they have no owners, or that they don't let root choose one. */
const CHOWN_UNSUPPORTED = ["EPERM", "EACCES", "EINVAL", "ENOTSUP", "ENOSYS"];

/**
 * If this process runs as root, calls `chown` with the owner of the folder in which it has created something.
 *
 * A server usually runs as a service user, and an operator runs `cask backup` for the same target with sudo. The server
 * could neither read nor extend what belongs to root, and its backup would stop. The folder's owner gains nothing by
 * this: that user could have created the backup's folders beforehand, and so have read all that is written to them.
 */
export async function inheritOwner(folder: string, chown: (uid: number, gid: number) => Promise<void>): Promise<void> {
  if (process.geteuid?.() !== ROOT) return;
  const { uid, gid } = await stat(folder);
  if (uid === ROOT) return;
  try {
    await chown(uid, gid);
  } catch (error) {
    if (!CHOWN_UNSUPPORTED.includes(systemCode(error) ?? "")) throw error;
  }
}
