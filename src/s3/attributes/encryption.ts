import type { HttpContext } from "../../serving/context.ts";
import type { S3Exchange } from "../context.ts";
import { notImplemented } from "../errors.ts";

export const ALGORITHM = "AES256";

/** The header that asks for encryption, and confirms it. */
export const ENCRYPTION = "x-amz-server-side-encryption";

/** The operator encrypts disks, not cask. Throws NotImplemented if that is not so. */
export function checkEncryption(asked: unknown, { hasEncryptedDisks }: Pick<HttpContext, "hasEncryptedDisks">): void {
  if (asked === undefined || (asked === ALGORITHM && hasEncryptedDisks)) return;
  if (asked !== ALGORITHM) throw notImplemented(`the encryption ${asked}`);
  throw notImplemented(`${ALGORITHM} here. If all disks are encrypted, set CASK_ENCRYPTED_DISKS=true on the nodes`);
}

/** For the responses to all steps of an upload. */
export function confirmEncryption({ context, response }: Pick<S3Exchange, "context" | "response">): void {
  if (context.hasEncryptedDisks) response.setHeader(ENCRYPTION, ALGORITHM);
}
