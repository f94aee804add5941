/** The file in which an encrypted target keeps its random key, wrapped by the password. */

import { scrypt } from "node:crypto";
import { Readable } from "node:stream";
import * as v from "valibot";
import { CaskError } from "../../../core/errors.ts";
import { KIB, MIB } from "../../../core/limits.ts";
import type { Random } from "../../../core/random.ts";
import { decodeText } from "../../../core/text.ts";
import { Cipher, KEY_BYTES } from "../../../model/encryption/cipher.ts";
import type { Target } from "../targets/target.ts";

export const KEY_FOLDER = "cask-key/";
export const KEY_PATH = `${KEY_FOLDER}key.json`;

const FORMAT = 1;
const SALT_BYTES = 32;
const FILE_MAX_BYTES = 64 * KIB;

/**
 * Of the equally slow settings that OWASP recommends, this one takes 32 MiB, which the backup process can afford. The
 * format fixes them, so that a target can't ask for more memory or time.
 */
const SCRYPT = { N: 2 ** 15, r: 8, p: 3, maxmem: 64 * MIB };

const HEX = v.pipe(v.string(), v.regex(/^[0-9a-f]+$/));
const KEY_FILE = v.pipe(v.string(), v.parseJson(), v.object({ format: v.literal(FORMAT), salt: HEX, key: HEX }));

/** Returns the text of a key file. */
export async function wrapKey(secret: Uint8Array, password: string, random: Random): Promise<string> {
  const salt = random.hex(SALT_BYTES);
  const cipher = await cipherOf(password, salt);
  const key = cipher.encrypt(secret, "cask backup key", random).toString("hex");
  return `${JSON.stringify({ format: FORMAT, salt, key })}\n`;
}

/** Returns the key in the text of a key file. Rejects with BAD_CONFIG. */
export async function unwrapKey(text: string, password: string, targetName: string): Promise<Buffer> {
  const { success, output } = v.safeParse(KEY_FILE, text);
  if (!success) {
    throw new CaskError(
      "BAD_CONFIG",
      `the key file ${KEY_PATH} in ${targetName} is damaged, or a later version of cask wrote it. Put back a copy, or use that version`,
    );
  }
  const cipher = await cipherOf(password, output.salt);
  try {
    return cipher.decrypt(Buffer.from(output.key, "hex"), "cask backup key");
  } catch (_notAuthentic) {
    throw new CaskError(
      "BAD_CONFIG",
      `CASK_BACKUP_PASSWORD is the wrong password for ${targetName}. If the password was changed, give the new one, and restart a server that has the old one. Only if it is certainly right, the key file ${KEY_PATH} is damaged: put back a copy`,
    );
  }
}

/** Returns null if the target has no key file. */
export async function readKeyFile(target: Target): Promise<string | null> {
  const chunks = await target.get(KEY_PATH);
  if (!chunks) return null;
  let bytes = Buffer.alloc(0);
  for await (const chunk of chunks) {
    bytes = Buffer.concat([bytes, chunk]);
    if (bytes.length > FILE_MAX_BYTES) break;
  }
  return decodeText(bytes); // an operator may have put back a copy
}

export function writeKeyFile(target: Target, text: string): Promise<void> {
  return target.put(KEY_PATH, Readable.from([Buffer.from(text)]));
}

/** The password is normalized, because systems encode accents in different ways, and files end with a line break. */
function cipherOf(password: string, salt: string): Promise<Cipher> {
  return new Promise((resolve, reject) => {
    scrypt(password.trim().normalize("NFC"), Buffer.from(salt, "hex"), KEY_BYTES, SCRYPT, (error, key) => {
      if (error) reject(error);
      else resolve(new Cipher(key));
    });
  });
}
