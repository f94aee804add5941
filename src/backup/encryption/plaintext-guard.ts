import { realpath } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { CaskError } from "../../core/errors.ts";
import { listSnapshots } from "../snapshot.ts";
import type { Target } from "../target.ts";

/** Both are results of `targetLabel`. */
interface Labels {
  readonly given: string;
  /** The target for which the cluster has a password. */
  readonly encrypted: string;
}

/**
 * Rejects with BAD_CONFIG rather than let a command without a password write to the target that the cluster encrypts.
 *
 * An empty target takes the form of its first backup, and an operator's shell rarely has the server's password. The command
 * would send everything in plaintext, and the server could not continue that backup.
 *
 * A target has many spellings, so a name that may mean the same one is refused too. A plaintext backup that exists
 * already may be continued.
 */
export async function assertMayBePlaintext(target: Target, { given, encrypted }: Labels): Promise<void> {
  const mayBeSame = (await locationOf(given)) === (await locationOf(encrypted));
  if (!mayBeSame || (await listSnapshots(target)).length > 0) return;
  const isOtherAddress = given !== encrypted && given.startsWith("s3://");
  const otherwise = isOtherAddress ? ". If you mean another server, choose another prefix" : "";
  throw new CaskError(
    "BAD_CONFIG",
    `nothing was saved, because the cluster encrypts its backup to ${encrypted}. Give this command the server's password in CASK_BACKUP_PASSWORD or CASK_BACKUP_PASSWORD_FILE${otherwise}`,
  );
}

/** Leaves out what can differ between two names of one target: the address of an S3 server, and symbolic links. */
async function locationOf(label: string): Promise<string> {
  if (label.startsWith("s3://")) return label.replace(/ at \S+$/, "");
  const parent = dirname(label);
  if (parent === label) return label;
  // The folder may not exist yet.
  return realpath(label).catch(async () => join(await locationOf(parent), basename(label)));
}
