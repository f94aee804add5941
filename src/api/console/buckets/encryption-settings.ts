import type { BucketSettings } from "../../../model/buckets/settings.ts";
import { html } from "../../http/html.ts";
import { assertKnown } from "../../http/transfer/responses.ts";
import type { ObjectApiContext } from "../../serving/context.ts";
import { ALGORITHM, checkEncryption, encryptionChange, KMS } from "../../serving/rules/encryption.ts";
import { input, select } from "../controls.ts";
import { faultIn, type SettingsSection } from "./settings-section.ts";

export const ENCRYPTION_SECTION: SettingsSection = {
  topic: "encryption",
  title: "Default encryption",
  shownBy: "s3:GetEncryptionConfiguration",
  state({ settings: { isEncrypted, kmsKeyId }, encryptsAll }) {
    if (isEncrypted) return kmsKeyId === undefined ? "SSE-S3" : "SSE-KMS";
    return encryptsAll ? "On for all buckets" : "Off";
  },
  explanation({ settings: { isEncrypted, kmsKeyId }, encryptsAll, hasEncryptedDisks }) {
    const masterKey = kmsKeyId ? `the master key ${kmsKeyId}` : "the newest master key";
    if (isEncrypted) return `New objects are encrypted with ${masterKey}.`;
    if (encryptsAll) return "This server encrypts the new objects of every bucket.";
    if (hasEncryptedDisks) return "CASK_ENCRYPTED_DISKS declares that the disks are encrypted.";
    return "An object is encrypted only if its upload brings a key (SSE-C).";
  },
  editor(page, fields, save) {
    if (!page.hasMasterKey && !page.settings.isEncrypted)
      return html`<p>To encrypt objects, set a master key in <code>CASK_ENCRYPTION_KEYS</code>.</p>`;
    return save(html`${select("Encryption type", "algorithm", fields, { "": "None", [ALGORITHM]: "SSE-S3", [KMS]: "SSE-KMS" })}
${input("Master key name, for SSE-KMS", "key_id", fields, html`placeholder="the newest key" ${faultIn(page, "encryption")}`)}
<small>Existing objects don't change. Without the master key, encrypted objects are lost.</small>`);
  },
};

export async function defaultEncryptionIn(
  context: ObjectApiContext,
  bucket: string,
  fields: URLSearchParams,
): Promise<Partial<BucketSettings>> {
  assertKnown("field", fields.keys(), ["algorithm", "key_id"]);
  const algorithm = fields.get("algorithm");
  if (algorithm === "") return { isEncrypted: undefined, kmsKeyId: undefined };
  return checkEncryption(algorithm, context)
    ? encryptionChange(context, bucket, algorithm, fields.get("key_id") ?? "")
    : {};
}
