/** What nodes say about their keys, and how rows about encryption are recognized. */
import * as v from "valibot";
import { listOf, type Parsed, parserOf, text } from "../../../core/json.ts";

const KEYS_MAX_COUNT = 1_000;

/** Names in the system bucket. They make all objects encrypted, or those of one bucket. */
export const ENCRYPT_ALL_ROW = "encryption-of-all";
export const ENCRYPT_BUCKET_ROW = "bucket-encryption/";

/** What a node tells its peers. */
const REPORT = v.object({
  /** The ids of its master keys. */
  keys: listOf(text, KEYS_MAX_COUNT),
  /** Its CASK_ENCRYPT_ALL. */
  isForAll: v.boolean(),
  /** The ids of the cluster secrets with which it can open stored access keys. Missing if it does not say. */
  seals: v.optional(listOf(text, KEYS_MAX_COUNT)),
});
export type EncryptionReport = Parsed<typeof REPORT>;
export const parseEncryptionReport = parserOf(REPORT, (field) => `encryption: ${field} is malformed`);

/** Users' metadata can't look like this: its values are texts, in which quotes are escaped. */
export function hasEncryption(details: string): boolean {
  return details.includes('"encryption":{');
}

/** Whether the version was re-encrypted in place. Its `rewrite` always follows its `encryption`. */
export function isRewritten(details: string): boolean {
  return details.includes('},"rewrite":"');
}
