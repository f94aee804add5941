import { createCipheriv, createDecipheriv, scryptSync } from "node:crypto";
import type { Random } from "../../core/random.ts";

const CIPHER = "aes-256-gcm";
const KEY_BYTES = 32;
const ID_BYTES = 8;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;

/** One of OWASP's settings for scrypt: 32 MiB of memory. All machines of a cluster must use the same. */
const SCRYPT = { N: 2 ** 15, r: 8, p: 3, maxmem: 2 ** 26 };

/**
 * Derives a secret from the root credentials. This is slow on purpose: whoever captures a message between nodes can
 * test guesses of the password against it.
 */
export function deriveSecret(rootKey: string): string {
  return scryptSync(rootKey, "cask cluster secret v1", 24, SCRYPT).toString("hex");
}

/** Encrypts texts with one cluster secret. */
export class Seal {
  private readonly secret: string;
  private derived: Buffer | undefined;

  constructor(secret: string) {
    this.secret = secret;
  }

  /**
   * The encryption key, derived at its first use because most nodes never need it. The derivation is slow on purpose,
   * since people choose the secret.
   */
  private get bytes(): Buffer {
    this.derived ??= scryptSync(this.secret, "cask access keys", KEY_BYTES + ID_BYTES);
    return this.derived;
  }

  /** The seal's id, which is the same on all nodes with this secret. */
  get id(): string {
    return this.bytes.toString("hex", KEY_BYTES);
  }

  /** The result can only be decrypted with the same `context`. */
  encrypt(text: string, context: string, random: Pick<Random, "hex">): string {
    const nonce = Buffer.from(random.hex(NONCE_BYTES), "hex");
    const cipher = createCipheriv(CIPHER, this.bytes.subarray(0, KEY_BYTES), nonce).setAAD(Buffer.from(context));
    return Buffer.concat([nonce, cipher.update(text), cipher.final(), cipher.getAuthTag()]).toString("base64");
  }

  /** Returns null if the text was encrypted with another secret or context, or was changed. */
  decrypt(sealed: string, context: string): string | null {
    const bytes = Buffer.from(sealed, "base64");
    const key = this.bytes.subarray(0, KEY_BYTES);
    const nonce = bytes.subarray(0, NONCE_BYTES);
    try {
      const cipher = createDecipheriv(CIPHER, key, nonce, { authTagLength: TAG_BYTES });
      cipher.setAAD(Buffer.from(context)).setAuthTag(bytes.subarray(-TAG_BYTES));
      return Buffer.concat([cipher.update(bytes.subarray(NONCE_BYTES, -TAG_BYTES)), cipher.final()]).toString();
    } catch (_notAuthentic) {
      return null;
    }
  }
}

/** The ciphertexts of one text, by seal id. */
export type Sealed = Readonly<Record<string, string>>;

/** The seals of the cluster secret and, during a rotation, of the other secret. */
export class Seals {
  readonly all: readonly Seal[];
  private readonly former: readonly Seal[];
  private readonly random: Pick<Random, "hex">;

  /** `former` lists secrets that only `decrypt` uses, for texts that were not re-encrypted yet. */
  constructor(secrets: readonly string[], random: Pick<Random, "hex">, former: readonly string[] = []) {
    this.former = former.map((secret) => new Seal(secret));
    this.all = secrets.map((secret) => new Seal(secret));
    this.random = random;
  }

  /** The ids of all seals that `decrypt` tries. */
  get ids(): string[] {
    return [...this.all, ...this.former].map(({ id }) => id);
  }

  encrypt(text: string, context: string): Sealed {
    return Object.fromEntries(this.all.map((seal) => [seal.id, seal.encrypt(text, context, this.random)]));
  }

  decrypt(sealed: Sealed, context: string): string | null {
    const seals = [...this.all, ...this.former];
    return seals.reduce<string | null>((text, seal) => text ?? seal.decrypt(sealed[seal.id] ?? "", context), null);
  }
}
