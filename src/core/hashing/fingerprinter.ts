import { type CipherGCM, createCipheriv, createSecretKey } from "node:crypto";

export const FINGERPRINT_BYTES = 16;

/** Part of the stored format. No secret is needed: fingerprints reveal damage, not attacks. */
const KEY = createSecretKey("cask fingerprint", "ascii");
const NONCE = Buffer.alloc(12);

/** GMAC (NIST SP 800-38D): 128 bits, and eight times as fast as SHA-1. */
export class Fingerprinter {
  private readonly cipher: CipherGCM = createCipheriv("aes-128-gcm", KEY, NONCE);

  update(bytes: Uint8Array): void {
    this.cipher.setAAD(bytes);
  }

  /** Must be called at most once. Returns FINGERPRINT_BYTES bytes. */
  digest(): Buffer {
    this.cipher.final();
    return this.cipher.getAuthTag();
  }
}

/** Returns the fingerprint of all parts together. */
export function fingerprintOfParts(parts: readonly Uint8Array[]): Buffer {
  const fingerprinter = new Fingerprinter();
  for (const part of parts) fingerprinter.update(part);
  return fingerprinter.digest();
}
