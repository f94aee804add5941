import { createCipheriv, pbkdf2Sync } from "node:crypto";

/** A body for MinIO's admin API, in one fragment, with PBKDF2, which is much faster than the usual Argon2. */
export function sealed(value: object, password: string): Buffer {
  const key = pbkdf2Sync(password, Buffer.alloc(32), 8_192, 32, "sha256");
  const encrypt = (number: number, context: Buffer, text: string) => {
    const cipher = createCipheriv("aes-256-gcm", key, Buffer.alloc(12).fill(number, 8, 9)).setAAD(context);
    return Buffer.concat([cipher.update(text), cipher.final(), cipher.getAuthTag()]);
  };
  const context = Buffer.concat([Buffer.of(0x80), encrypt(0, Buffer.alloc(0), "")]);
  return Buffer.concat([Buffer.alloc(41).fill(2, 32, 33), encrypt(1, context, JSON.stringify(value))]);
}
