import { encodingWarning, readSecretFile } from "../../config/text-file.ts";
import { CaskError, messageOf } from "../../core/errors.ts";
import { SystemRandom } from "../../core/random.ts";
import { KEY_PATH } from "../backup/encryption/key-file.ts";
import { changePassword } from "../backup/encryption/unlock.ts";
import { type OpenOptions, openStoredTarget } from "../backup/targets/open-target.ts";
import type { Terminal } from "./terminal.ts";

interface PasswordCommandOptions extends OpenOptions {
  readonly newPasswordFile: string;
}

export async function runChangePassword(
  terminal: Terminal,
  of: string,
  options: PasswordCommandOptions,
): Promise<void> {
  const current = options.password;
  if (current === undefined) {
    throw new CaskError(
      "BAD_CONFIG",
      "give the current password in CASK_BACKUP_PASSWORD. A backup without a password can't get one: back up to a new folder or prefix",
    );
  }
  const next = readNewPassword(options.newPasswordFile);
  const warning = encodingWarning("the new password", next);
  if (warning) terminal.note(warning);
  const target = openStoredTarget(of, options);
  await changePassword(target, { current, next }, new SystemRandom());
  await terminal.result(
    { target: target.name, changed: true },
    `changed the password of ${target.name}. Restart the servers that back up there with the new CASK_BACKUP_PASSWORD, and renew your copy of ${KEY_PATH}`,
  );
}

function readNewPassword(file: string): string {
  try {
    const password = readSecretFile(file).trim();
    if (password === "") throw new Error(`${file} is empty`);
    return password;
  } catch (error) {
    throw new CaskError("BAD_REQUEST", `--new-password-file: ${messageOf(error)}`, error);
  }
}
