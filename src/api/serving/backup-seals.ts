import { type AccessKey, administersAll } from "../../core/access-key.ts";
import type { Logger } from "../../core/log.ts";
import type { Random } from "../../core/random.ts";
import type { Keyring } from "../../model/encryption/keyring.ts";
import type { SealedKey, SealedPolicy } from "../../model/iam/iam-records.ts";
import { contextInBackup } from "../../model/iam/key-validation.ts";
import { deriveSecret, Seals } from "../../model/iam/seal.ts";
import { contextOfPolicy } from "../../model/iam/stored-policies.ts";

/** MinIO's default password is public, so it would protect no backup. */
const DEFAULT_PASSWORD = "minioadmin";

const UNPROTECTED =
  "access keys and policies in backups can't be restored if all drives are lost: set MINIO_ROOT_PASSWORD, or keep the output of `cask secret`";

export interface BackupSealsOptions {
  readonly stored: { readonly seals: Seals };
  readonly keyring: Keyring;
  /** CASK_ACCESS_KEYS, beginning with the root credentials. */
  readonly configured: readonly AccessKey[];
  readonly isSecretGenerated: boolean;
  readonly random: Random;
  readonly log: Logger;
}

type Entry = SealedKey | SealedPolicy;

/**
 * A generated cluster secret is lost with the drives. So a backup also has each access key and policy encrypted with a
 * secret from the server's settings (decision 120).
 */
export class BackupSeals {
  private readonly options: BackupSealsOptions;
  private configured: readonly AccessKey[];
  /** The seals are made at their first use, because scrypt is slow. */
  private made: { writing?: Seals; reading?: Seals } = {};

  constructor(options: BackupSealsOptions) {
    this.options = options;
    this.configured = options.configured;
  }

  /** Replaces the configured access keys. Call it also when the master keys have changed. */
  renew(configured: readonly AccessKey[]): void {
    this.configured = configured;
    this.made = {};
  }

  toBackup<T extends Entry>(entry: T): T {
    const { stored, isSecretGenerated } = this.options;
    const context = contextOf(entry);
    const text = isSecretGenerated ? stored.seals.decrypt(entry.sealed, context) : null;
    if (text === null) return entry;
    this.made.writing ??= this.writingSeals();
    return { ...entry, sealed: { ...entry.sealed, ...this.made.writing.encrypt(text, context) } };
  }

  /** Returns the entry encrypted with a cluster secret of this node, or unchanged if no setting decrypts it. */
  fromBackup<T extends Entry>(entry: T): T {
    const { stored, random } = this.options;
    const context = contextOf(entry);
    if (stored.seals.decrypt(entry.sealed, context) !== null) return entry;
    this.made.reading ??= new Seals([...this.masterSecrets(), ...this.adminKeys().map(deriveSecret)], random);
    const text = this.made.reading.decrypt(entry.sealed, context);
    return text === null ? entry : { ...entry, sealed: stored.seals.encrypt(text, context) };
  }

  /** With a master key, the password is not used: a stolen backup would allow guessing it offline. */
  private writingSeals(): Seals {
    const { keyring, random, log } = this.options;
    const secrets = keyring.isEmpty ? this.adminKeys().slice(0, 1).map(deriveSecret) : this.masterSecrets();
    if (secrets.length === 0) log.warn({}, UNPROTECTED);
    return new Seals(secrets, random);
  }

  private masterSecrets(): string[] {
    const { keyring } = this.options;
    return keyring.ids.map((id) => keyring.master(id).cipher.derive("", "cask backup seal").toString("hex"));
  }

  private adminKeys(): string[] {
    const keys = this.configured.filter((key) => administersAll(key) && !["", DEFAULT_PASSWORD].includes(key.secret));
    return keys.map(({ name, secret }) => `${name}:${secret}`);
  }
}

function contextOf(entry: Entry): string {
  return "right" in entry ? contextInBackup(entry) : contextOfPolicy(entry.name);
}
