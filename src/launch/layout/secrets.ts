import { rename } from "node:fs/promises";
import path from "node:path";
import { OWN_FOLDER } from "../../config/minio/folder.ts";
import { cannotStart } from "../../config/minio/variables.ts";
import type { Random } from "../../core/random.ts";
import type { Keyring } from "../../encryption/keyring.ts";
import { type OpenedFile, openSecretFile, readSecretFile, writeSecretFile } from "../../encryption/secret-file.ts";

const GENERATED_FILE = "cluster-secret";
const DERIVED_FILE = "derived-secrets";

/** Stored access keys are re-encrypted within seconds of a change, so few former secrets are ever needed. */
const DERIVED_MAX_COUNT = 8;

/** The cluster secrets that no operator has set. Each drive keeps them, because stored access keys need them. */
export interface StoredSecrets {
  /** The random secret of a server that began alone. */
  readonly generated: string | undefined;
  /** The secrets that were derived from root credentials, the latest first. */
  readonly derived: readonly string[];
}

/** The contents of a drive's two files, which may be encrypted. */
export type SecretFiles = { readonly [kind in keyof StoredSecrets]?: string | undefined };

const fileIn = (folder: string, name: string) => path.join(folder, OWN_FOLDER, name);

export async function readSecrets(folder: string): Promise<SecretFiles> {
  const [generated, derived] = await Promise.all(
    [GENERATED_FILE, DERIVED_FILE].map((name) => readSecretFile(fileIn(folder, name))),
  );
  return { generated, derived };
}

export function openSecrets(contents: SecretFiles | undefined, keyring: Keyring) {
  const files = {
    generated: openSecretFile(contents?.generated, keyring),
    derived: openSecretFile(contents?.derived, keyring),
  };
  const generated = /^[^\p{Cc}\uFFFD]{8,}$/u.exec(files.generated.text?.trim() ?? "")?.[0];
  const derived: readonly string[] = files.derived.text?.match(/^[0-9a-f]{48}$/gm) ?? [];
  const lacking = [...new Set([...files.generated.lockedBy, ...files.derived.lockedBy])];
  return {
    files,
    generated,
    derived,
    /** The file of `generated` exists, but holds no secret. */
    isDamaged: files.generated.text !== undefined && !generated && files.generated.lockedBy.length === 0,
    /** The master keys of locked files, unless the operator has declared them lost. */
    lockedBy: lacking.filter((id) => keyring.stateOf(id) === "missing"),
  };
}

/** Joins the copies of several drives. `variants` has each value of `generated`, the most frequent first. */
export function joinSecrets(copies: readonly StoredSecrets[], current?: string) {
  const groups = Map.groupBy(
    copies.flatMap(({ generated }) => generated ?? []),
    (secret) => secret,
  );
  const variants = [...groups].sort(([, a], [, b]) => b.length - a.length).map(([secret]) => secret);
  const derived = new Set([...(current ? [current] : []), ...copies.flatMap((copy) => copy.derived)]);
  return { generated: variants[0], variants, derived: [...derived].slice(0, DERIVED_MAX_COUNT) };
}

export function damagedSecretError(folder: string): Error {
  const file = fileIn(folder, GENERATED_FILE);
  return cannotStart(
    `${file} is empty, damaged or unreadable. Restore it, or delete it and add the stored access keys again`,
  );
}

export function lockedSecretMessage(folder: string, ids: readonly string[]): string {
  return `the cluster secret in ${folder} is encrypted with the key ${ids.join(" or ")}. Add that key to CASK_ENCRYPTION_KEYS`;
}

/** Keeps a generated secret whose master key is lost, because the key may be found again. */
export function setAside(folder: string, keyId: string): Promise<void> {
  return rename(fileIn(folder, GENERATED_FILE), fileIn(folder, `${GENERATED_FILE}.lost-${keyId}`));
}

/**
 * Writes what the drive lacks, or has for other master keys. A differing generated secret stays, because it may be the
 * undamaged one. Nothing is re-encrypted with unconfirmed keys, because a refused start must not lock the next one out.
 */
export async function saveSecrets(
  folder: string,
  wanted: StoredSecrets,
  { keyring, areConfirmed }: { readonly keyring: Keyring; readonly areConfirmed: boolean },
  random: Random,
): Promise<void> {
  const { files, ...found } = openSecrets(await readSecrets(folder), keyring);
  const write = (name: string, text: string) => writeSecretFile(fileIn(folder, name), text, keyring, random);
  const hasOutdatedKeys = ({ isCurrent }: OpenedFile) => areConfirmed && !isCurrent;
  const generated = found.generated ?? wanted.generated;
  if (generated && (!found.generated || hasOutdatedKeys(files.generated))) await write(GENERATED_FILE, generated);
  const derived = joinSecrets([wanted, found]).derived.join("\n");
  if (derived && (derived !== found.derived.join("\n") || hasOutdatedKeys(files.derived)))
    await write(DERIVED_FILE, derived);
}
