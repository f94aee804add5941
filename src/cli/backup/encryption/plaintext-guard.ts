import { stat } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import type { EncryptedBackup } from "../../../api/schemas/backup.ts";
import { CaskError } from "../../../core/errors.ts";
import { listSnapshots } from "../snapshot.ts";
import type { Target } from "../targets/target.ts";

/**
 * Rejects with BAD_CONFIG rather than let a command without a password write to the target that the cluster encrypts.
 * `target` is a `PlaintextTarget`, and `label` its `targetLabel`.
 *
 * An empty target takes the form of its first backup, and an operator's shell rarely has the server's password. The
 * command would send everything in plaintext, and the server could not continue that backup.
 *
 * An S3 server has many addresses, so only the key file shows whether the same bucket and prefix at another address are
 * another target: the cluster sees that file, and this target lacks it. The cluster's own name for its target is always
 * refused, because the target may have been emptied since the last round. A plaintext backup that exists may be
 * continued.
 */
export async function assertMayBePlaintext(target: Target, label: string, encrypted: EncryptedBackup): Promise<void> {
  const isNamesake = (await locationOf(label)) === (await locationOf(encrypted.target));
  // The listing rejects if the target has a key file.
  if (!isNamesake || (await listSnapshots(target)).length > 0) return;
  const hasOtherAddress = label.startsWith("s3://") && label !== encrypted.target;
  if (hasOtherAddress && encrypted.hasSeenKey) return;

  const sentences = [
    `nothing was saved, because the cluster encrypts its backup to ${encrypted.target}`,
    "Give this command the server's password in CASK_BACKUP_PASSWORD or CASK_BACKUP_PASSWORD_FILE",
  ];
  if (hasOtherAddress) {
    sentences.push(
      "If you mean another server, choose another prefix, or try again when the cluster's backup works: until then, cask can't tell the two apart",
    );
  } else if (label.startsWith("s3://")) {
    sentences.push("If you mean another server, name it with --endpoint");
  }
  throw new CaskError("BAD_CONFIG", sentences.join(". "));
}

/**
 * Leaves out what can differ between two names of one target: the address of an S3 server, symbolic links and bind
 * mounts.
 */
async function locationOf(label: string): Promise<string> {
  if (label.startsWith("s3://")) return label.replace(/ at \S+$/, "");
  const parent = dirname(label);
  if (parent === label) return label;
  const folder = await stat(label, { bigint: true }).catch(() => null);
  // The folder may not exist yet.
  return folder ? `${folder.dev}:${folder.ino}` : join(await locationOf(parent), basename(label));
}
