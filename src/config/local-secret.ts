/**
 * The nodes of `cask start` and of the files in `env/` share a random cluster secret, in a file beside their first
 * folder. Their settings have a placeholder, which everybody knows, and which these nodes therefore never use as a
 * secret.
 */
import { hash } from "node:crypto";
import { existsSync, mkdirSync, statSync, writeFileSync } from "node:fs";
import path from "node:path";
import { messageOf, systemCode } from "../core/errors.ts";
import { SystemRandom } from "../core/random.ts";
import { cannotStart } from "./minio/variables.ts";
import { SETTINGS } from "./settings.ts";

type Environment = Readonly<Record<string, string | undefined>>;

export const LOCAL_SECRET_PLACEHOLDER = "only-for-this-machine";

const SUFFIX = ".secret";
const NEVER_SET = new Int32Array(new SharedArrayBuffer(4));

/**
 * Replaces the placeholder with the file, which it creates if necessary. `firstFolder` is that of the cluster's first
 * node, by default `node0` beside this node's own. Throws BAD_CONFIG.
 */
export function withLocalSecret(env: Environment, firstFolder?: string): Environment {
  const { CASK_CLUSTER_SECRET: secret, ...others } = env;
  if (secret !== LOCAL_SECRET_PLACEHOLDER || env["CASK_CLUSTER_SECRET_FILE"]) return env;
  const ownFolder = env["CASK_DISK_BACKEND_ROOT"] || SETTINGS.CASK_DISK_BACKEND_ROOT.shown;
  const file = path.resolve(firstFolder ?? path.join(ownFolder, "..", "node0")) + SUFFIX;
  if (!existsSync(file)) create(file);
  // Another node that starts at the same time may have created the file, and not yet written to it.
  for (let count = 0; count < 200 && statSync(file).size === 0; count++) Atomics.wait(NEVER_SET, 0, 0, 10);
  const { uid } = statSync(file);
  // In a shared folder, another user may have been first. Some file systems show root as the owner of all files.
  if (uid !== process.geteuid?.() && uid !== 0) {
    throw cannotStart(`${file} belongs to another user, who would know the cluster secret. Start cask as that user`);
  }
  return { ...others, CASK_CLUSTER_SECRET_FILE: file };
}

function create(file: string): void {
  try {
    mkdirSync(path.dirname(file), { recursive: true });
    writeFileSync(file, `${new SystemRandom().hex(24)}\n`, { flag: "wx", mode: 0o600, flush: true });
  } catch (error) {
    if (systemCode(error) === "EEXIST" && existsSync(file)) return; // another node starts at the same time
    throw cannotStart(`it can't save a cluster secret: ${messageOf(error)}`);
  }
}

/** The secrets with which such nodes encrypted their stored access keys up to version 0.10. They admit nobody. */
export function formerLocalSecrets({ CASK_CLUSTER_SECRET_FILE: file }: Environment): string[] {
  if (!file?.endsWith(SUFFIX)) return [];
  const firstFolder = path.resolve(file.slice(0, -SUFFIX.length));
  return [`local-${hash("sha1", firstFolder).slice(0, 8)}`, LOCAL_SECRET_PLACEHOLDER];
}
