import type { Environment } from "../../config/config.ts";
import { masterKeysIn } from "../../config/setting-files.ts";
import { CaskError } from "../../core/errors.ts";
import { Keyring } from "../../model/encryption/keyring.ts";
import { lockedSecretMessage, openSecrets, readSecrets } from "../../server/launch/layout/secrets.ts";
import type { Terminal } from "./terminal.ts";

/** Prints the cluster secret that a drive of `cask server` stores. The server need not run. */
export async function showSecret(terminal: Terminal, folder: string, env: Environment): Promise<void> {
  const { generated, derived, lockedBy, readProblem } = openSecrets(
    await readSecrets(folder),
    new Keyring(masterKeysIn(env)),
  );
  // The other file may hold a former secret, which must not be shown as the current one.
  if (readProblem !== undefined) throw new CaskError("BAD_CONFIG", readProblem);
  const secret = derived[0] ?? generated;
  if (secret !== undefined) return terminal.result({ secret, generated, derived }, secret);
  if (lockedBy.length > 0) throw new CaskError("BAD_CONFIG", lockedSecretMessage(folder, lockedBy));
  const advice = "Name a drive of `cask server`. No drive stores CASK_CLUSTER_SECRET";
  throw new CaskError("NOT_FOUND", `${folder} has no cluster secret. ${advice}`);
}
