import type { BucketSettings } from "../../../model/buckets/settings.ts";
import type { EncryptionRequest } from "../../../model/encryption/key-selector.ts";
import type { S3Context } from "../context.ts";
import { invalidArgument, notImplemented, S3Error } from "./s3-error.ts";

type Context = Pick<S3Context, "objects" | "hasEncryptedDisks">;

export const ALGORITHM = "AES256";

/** The algorithm name of SSE-KMS. Its key id names a master key, as with MinIO's static key. */
export const KMS = "aws:kms";

/** Returns whether cask must encrypt. Without encryption keys, CASK_ENCRYPTED_DISKS leaves that to the disks. */
export function checkEncryption(asked: unknown, { hasEncryptedDisks, objects }: Context): boolean {
  if (asked === undefined) return false;
  if (asked !== KMS && String(asked).startsWith("aws:")) throw notImplemented(`the encryption ${asked}`);
  if (asked !== KMS && asked !== ALGORITHM)
    throw invalidArgument(`the encryption ${asked} is unknown: use ${ALGORITHM}`);
  if (!objects.keyring.isEmpty || objects.keySelector.status().length > 0) return true;
  if (asked === KMS) throw notImplemented(`the encryption ${KMS} without a master key. Set CASK_ENCRYPTION_KEYS`);
  if (hasEncryptedDisks) return false;
  throw notImplemented(
    `${ALGORITHM} without a key. Set CASK_ENCRYPTION_KEYS, or CASK_ENCRYPTED_DISKS=true if all disks are encrypted`,
  );
}

/** Without a key id, the newest master key is meant. Throws if the id names none. */
export function masterKeyFor(context: Context, kmsKeyId: string | undefined): EncryptionRequest {
  if (!kmsKeyId) return "master";
  const id = masterIdOf(context, kmsKeyId);
  if (id) return `master:${id}`;
  throw new S3Error(400, "KMS.NotFoundException", `Invalid keyId ${kmsKeyId}: name a key of CASK_ENCRYPTION_KEYS`);
}

export function masterIdOf({ objects }: Context, kmsKeyId: string): string | undefined {
  return objects.keyring.idOf(kmsKeyId.replace(/^arn:aws:kms:/, ""));
}

/**
 * Returns what to store for default encryption. Rejects if the master key is unusable, because each upload would fail.
 */
export async function encryptionChange(
  context: Context,
  bucket: string,
  algorithm: unknown,
  keyId = "",
): Promise<Partial<BucketSettings>> {
  if (keyId && algorithm !== KMS) throw invalidArgument("KMSMasterKeyID is only for aws:kms");
  await context.objects.keySelector.choose(bucket, masterKeyFor(context, keyId));
  return { isEncrypted: true, kmsKeyId: algorithm === KMS ? keyId : undefined };
}
