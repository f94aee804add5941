import { chmod, stat } from "node:fs/promises";
import type { Config } from "../../config/config.ts";
import { foldersOf } from "../../config/node-folders.ts";
import { rememberAccessKeys } from "../../config/open-node.ts";
import { messageOf } from "../../core/errors.ts";
import type { Logger } from "../../core/log.ts";

const OF_OTHER_USERS = 0o077;
const OTHERS_MAY_ENTER = 0o001;
/** Marks a folder that many users share, such as /tmp. */
const STICKY = 0o1000;

/**
 * Closes a plain node's folders to other local users, and to a later start without access keys. A node on a full or
 * read-only disk must still serve what it has, so failures are only logged.
 */
export async function protectFolders(config: Config, log: Logger): Promise<void> {
  for (const folder of foldersOf(config)) {
    await makePrivate(folder).catch((error: unknown) =>
      log.warn({}, `other users of this machine can read ${folder}: ${messageOf(error)}`),
    );
  }
  await rememberAccessKeys(config).catch((error: unknown) =>
    log.error({ err: error }, `could not record whether this node has access keys: ${messageOf(error)}`),
  );
}

async function makePrivate(folder: string): Promise<void> {
  const { uid, mode } = await stat(folder);
  if ((mode & OF_OTHER_USERS) === 0) return;
  if (uid === process.geteuid?.() && (mode & STICKY) === 0) await chmod(folder, mode & ~OF_OTHER_USERS);
  else if (mode & OTHERS_MAY_ENTER) throw new Error("it is not this node's own. Name a folder inside it instead");
}
