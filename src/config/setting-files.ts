import { CaskError, messageOf } from "../core/errors.ts";
import { Keyring } from "../model/encryption/keyring.ts";
import { isEncryptedSecretFile, openSecretFile } from "../model/encryption/secret-file.ts";
import { MinioVariables, withSettingsInFile } from "./minio/variables.ts";
import { SETTINGS } from "./settings.ts";
import { readSecretFile } from "./text-file.ts";
import type { Setting } from "./validators.ts";

type Variables = Readonly<Record<string, string | undefined>>;

/** Settings that a running node can change. */
const CHANGEABLE = ["CASK_REPAIR_RATE", "CASK_SCRUB_RATE", "CASK_STALE_READS"];
const SECRETS = Object.entries<Setting>(SETTINGS).flatMap(([name, { secret }]) => (secret ? [name] : []));

const IN_FILES = [...SECRETS, ...CHANGEABLE];

/** The names of all variables that a node reads. */
export const VARIABLES = [...Object.keys(SETTINGS), ...IN_FILES.map((name) => `${name}_FILE`)];

/** This setting's file may be missing or empty, so that it can appear while the secret is being changed. */
const MAY_BE_MISSING = "CASK_CLUSTER_SECRET_OLD";

export interface ReadEnvironment {
  /** The variables, with the content of each file in place of its name. */
  readonly env: Variables;
  /** What is wrong, by the name of the setting. */
  readonly problems: ReadonlyMap<string, string>;
}

export function hasSettingFiles(env: Variables): boolean {
  return IN_FILES.some((name) => env[`${name}_FILE`]?.trim());
}

/** Reads the files that variables such as `CASK_CLUSTER_SECRET_FILE` name. */
export function readSettingFiles(given: Variables): ReadEnvironment {
  const env: Record<string, string | undefined> = { ...given };
  const problems = new Map<string, string>();
  for (const name of IN_FILES) {
    const variable = `${name}_FILE`;
    const file = given[variable]?.trim();
    delete env[variable];
    // A template whose variable came up empty must not get a backup in plaintext.
    if (name === "CASK_BACKUP_PASSWORD" && !file && !given[name]?.trim()) {
      const empty = [name, variable].find((each) => given[each] !== undefined);
      if (empty) problems.set(name, `${empty}: is empty; set a password, or remove it for a backup without encryption`);
    }
    if (!file) continue;
    if (given[name]?.trim()) problems.set(name, `${variable}: ${name} is set, too; set one of them`);
    else {
      try {
        const content = contentOf(file, name);
        env[name] = content && name.startsWith("CASK_CLUSTER_SECRET") ? decrypted(content, given) : content;
      } catch (error) {
        problems.set(name, `${variable}: ${messageOf(error)}`);
      }
    }
  }
  return { env, problems };
}

/** Returns the master keys as `cask server` reads them, from cask's variables or MinIO's. Throws BAD_CONFIG. */
export function masterKeysIn(given: Variables): readonly string[] {
  const env = withSettingsInFile(given);
  const name = "CASK_ENCRYPTION_KEYS";
  const file = env[`${name}_FILE`]?.trim();
  try {
    const own = file ? contentOf(file, name) : env[name]?.trim();
    const text = own || new MinioVariables(env).secret("MINIO_KMS_SECRET_KEY");
    return text ? SETTINGS[name]._parse(text) : [];
  } catch (error) {
    if (error instanceof CaskError) throw error;
    throw new CaskError("BAD_CONFIG", `${file ? `${name}_FILE` : name}: ${messageOf(error)}`);
  }
}

/** Returns CASK_BACKUP_PASSWORD, without reading the files of other settings. Throws BAD_CONFIG. */
export function backupPasswordIn(given: Variables): string | undefined {
  const { CASK_BACKUP_PASSWORD, CASK_BACKUP_PASSWORD_FILE } = withSettingsInFile(given);
  const { env, problems } = readSettingFiles({ CASK_BACKUP_PASSWORD, CASK_BACKUP_PASSWORD_FILE });
  for (const problem of problems.values()) throw new CaskError("BAD_CONFIG", problem);
  return env["CASK_BACKUP_PASSWORD"]?.trim();
}

/** The file may be the `cluster-secret` of a drive, which `cask server` encrypts with its master keys. */
function decrypted(content: string, env: Variables): string {
  if (!isEncryptedSecretFile(content)) return content;
  const { text, lockedBy } = openSecretFile(content, new Keyring(masterKeysIn(env)));
  if (text) return text;
  if (lockedBy.length === 0) throw new Error("the encrypted file is damaged. Use that of another drive");
  throw new Error(`the file is encrypted with the key ${lockedBy.join(" or ")}. Add that key to CASK_ENCRYPTION_KEYS`);
}

function contentOf(file: string, name: string): string | undefined {
  const mayBeMissing = name === MAY_BE_MISSING;
  let text = "";
  try {
    text = readSecretFile(file);
  } catch (error) {
    if (!mayBeMissing || (error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
  }
  // Errors in access keys name their line, so empty lines at the beginning stay.
  if (text.trim() !== "") return name === "CASK_ACCESS_KEYS" ? text : text.trim();
  if (mayBeMissing) return undefined;
  throw new Error(`${file} is empty`);
}
