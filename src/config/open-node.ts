/** A node without access keys is open to everybody. That must never be the result of a lost or misplaced variable. */
import { existsSync } from "node:fs";
import { rm } from "node:fs/promises";
import path from "node:path";
import { ANONYMOUS, opensEverything } from "../core/access-key.ts";
import { syncFolder, systemFiles } from "../dht/storage/fs/file-system.ts";
import type { Config, Environment } from "./config.ts";
import { cannotStart } from "./minio/variables.ts";
import { foldersOf } from "./node-folders.ts";

/** This file is empty, so that it needs no free space. */
const MARKER = "had-access-keys";

const MINIO_CREDENTIALS = /^MINIO_(ROOT_|ACCESS_KEY|SECRET_KEY|CONFIG_ENV_FILE)/;
const ON_PURPOSE = `To open it to everybody, set CASK_ACCESS_KEYS=${ANONYMOUS}::write`;

/** Throws BAD_CONFIG if a node would be open although its operator has asked for access keys, now or earlier. */
export function assertOpenOnPurpose(config: Config, env: Environment): void {
  if (config.CASK_ACCESS_KEYS.length > 0) return;
  const ofMinio = Object.keys(env).find((name) => MINIO_CREDENTIALS.test(name) && env[name]);
  if (ofMinio) {
    const advice = "Start it with `cask server DIR`, or set CASK_ACCESS_KEYS";
    throw cannotStart(`${ofMinio} is set, but does not protect a plain node. ${advice}. ${ON_PURPOSE}`);
  }
  const closed = foldersOf(config).find((folder) => existsSync(path.join(folder, MARKER)));
  if (closed) {
    throw cannotStart(`the node in ${closed} had access keys, and now has none. Set CASK_ACCESS_KEYS. ${ON_PURPOSE}`);
  }
}

/** Records in the node's folders whether access keys protect it. */
export async function rememberAccessKeys(config: Config): Promise<void> {
  const isClosed = !config.CASK_ACCESS_KEYS.every(opensEverything);
  for (const folder of foldersOf(config)) {
    const marker = path.join(folder, MARKER);
    if (existsSync(marker) === isClosed) continue;
    if (isClosed) await (await systemFiles.open(marker, "w")).close();
    else await rm(marker);
    await syncFolder(systemFiles, folder);
  }
}
