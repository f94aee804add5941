import { rename } from "node:fs/promises";
import path from "node:path";
import { OWN_FOLDER } from "../../../config/minio/folder.ts";
import { cannotStart } from "../../../config/minio/variables.ts";
import { messageOf, systemCode } from "../../../core/errors.ts";
import type { Random } from "../../../core/random.ts";
import type { Keyring } from "../../../model/encryption/keyring.ts";
import {
  type OpenedFile,
  openSecretFile,
  readSecretFile,
  writeSecretFile,
} from "../../../model/encryption/secret-file.ts";

const FILE_OF = { generated: "cluster-secret", derived: "derived-secrets" } as const;

/** Stored access keys are re-encrypted within seconds of a change, so few former secrets are ever needed. */
const DERIVED_MAX_COUNT = 8;

/** The cluster secrets that no operator has set. Each drive keeps them, because stored access keys need them. */
export interface StoredSecrets {
  /** The random secret of a server that began alone. */
  readonly generated: string | undefined;
  /** The secrets that were derived from root credentials, the latest first. */
  readonly derived: readonly string[];
}

type Kind = keyof StoredSecrets;

/** The contents of a drive's two files, which may be encrypted. */
export interface SecretFiles extends Readonly<Partial<Record<Kind, string | undefined>>> {
  /** For each file that exists but can't be read, the problem and what to do. It may well hold an intact secret. */
  readonly unreadable?: Readonly<Partial<Record<Kind, string>>>;
}

const fileIn = (folder: string, name: string) => path.join(folder, OWN_FOLDER, name);

export async function readSecrets(folder: string): Promise<SecretFiles> {
  const unreadable: Partial<Record<Kind, string>> = {};
  const read = (kind: Kind) =>
    readSecretFile(fileIn(folder, FILE_OF[kind])).catch((error: unknown) => {
      unreadable[kind] = cannotRead(fileIn(folder, FILE_OF[kind]), error);
      return undefined;
    });
  const [generated, derived] = await Promise.all([read("generated"), read("derived")]);
  return { generated, derived, unreadable };
}

function cannotRead(file: string, error: unknown): string {
  const advice = ["EACCES", "EPERM"].includes(systemCode(error) ?? "")
    ? `Let the user ${process.getuid?.()} read it, for example with chown -R`
    : "Check the drive, or restore the file from another drive of this machine";
  return `${file} can't be read (${messageOf(error)}). ${advice}`;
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
    /** Why one of the files can't be read, if so. */
    readProblem: contents?.unreadable?.generated ?? contents?.unreadable?.derived,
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
  const file = fileIn(folder, FILE_OF.generated);
  return cannotStart(`${file} is empty or damaged. Restore it, or delete it and add the stored access keys again`);
}

export function lockedSecretMessage(folder: string, ids: readonly string[]): string {
  return `the cluster secret in ${folder} is encrypted with the key ${ids.join(" or ")}. Add that key to CASK_ENCRYPTION_KEYS`;
}

/** Keeps a generated secret whose master key is lost, because the key may be found again. */
export function setAside(folder: string, keyId: string): Promise<void> {
  return rename(fileIn(folder, FILE_OF.generated), fileIn(folder, `${FILE_OF.generated}.lost-${keyId}`));
}

/**
 * Writes what the drive lacks, or has for other master keys. A differing generated secret stays, because it may be the
 * undamaged one, and so does a file that can't be read. Nothing is re-encrypted with unconfirmed keys, because a
 * refused start must not lock the next one out.
 */
export async function saveSecrets(
  folder: string,
  wanted: StoredSecrets,
  { keyring, areConfirmed }: { readonly keyring: Keyring; readonly areConfirmed: boolean },
  random: Random,
): Promise<void> {
  const contents = await readSecrets(folder);
  const { files, ...found } = openSecrets(contents, keyring);
  const write = async (kind: Kind, text: string) => {
    if (contents.unreadable?.[kind] === undefined)
      await writeSecretFile(fileIn(folder, FILE_OF[kind]), text, keyring, random);
  };
  const hasOutdatedKeys = ({ isCurrent }: OpenedFile) => areConfirmed && !isCurrent;
  const generated = found.generated ?? wanted.generated;
  if (generated && (!found.generated || hasOutdatedKeys(files.generated))) await write("generated", generated);
  const derived = joinSecrets([wanted, found]).derived.join("\n");
  if (derived && (derived !== found.derived.join("\n") || hasOutdatedKeys(files.derived)))
    await write("derived", derived);
}
