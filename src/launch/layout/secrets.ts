import { scryptSync } from "node:crypto";
import { mkdir, readFile } from "node:fs/promises";
import path from "node:path";
import { OWN_FOLDER } from "../../config/minio/folder.ts";
import { cannotStart } from "../../config/minio/variables.ts";
import { systemCode } from "../../core/errors.ts";
import { replaceFile, systemFiles } from "../../storage/fs/file-system.ts";

const [GENERATED_FILE, DERIVED_FILE] = ["cluster-secret", "derived-secrets"];

/** Stored access keys are re-encrypted within seconds of a change, so few former secrets are ever needed. */
const DERIVED_MAX_COUNT = 8;

/** One of OWASP's settings for scrypt: 32 MiB of memory. All machines of a cluster must use the same. */
const SCRYPT = { N: 2 ** 15, r: 8, p: 3, maxmem: 2 ** 26 };

/** The cluster secrets that no operator has set. Each drive keeps them, because stored access keys need them. */
export interface StoredSecrets {
  /** The random secret of a server that began alone. */
  readonly generated: string | undefined;
  /** The file of `generated` exists, but holds no secret. */
  readonly isDamaged?: boolean;
  /** The secrets that were derived from root credentials, the latest first. */
  readonly derived: readonly string[];
}

/** Slow on purpose: whoever captures a message between nodes can test guesses of the password against it. */
export function deriveSecret(rootKey: string): string {
  return scryptSync(rootKey, "cask cluster secret v1", 24, SCRYPT).toString("hex");
}

export async function readSecrets(folder: string): Promise<StoredSecrets> {
  const read = (name: string) =>
    readFile(path.join(folder, OWN_FOLDER, name), "utf8").catch((error) =>
      systemCode(error) === "ENOENT" ? undefined : "",
    );
  const [text, derived] = await Promise.all([read(GENERATED_FILE), read(DERIVED_FILE)]);
  const generated = /^[^\p{Cc}\uFFFD]{8,}$/u.exec(text?.trim() ?? "")?.[0];
  return { generated, isDamaged: text !== undefined && !generated, derived: derived?.match(/^[0-9a-f]{48}$/gm) ?? [] };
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

export function damagedSecret(folder: string): Error {
  const file = path.join(folder, OWN_FOLDER, GENERATED_FILE);
  return cannotStart(
    `${file} is empty, damaged or unreadable. Restore it, or delete it and add the stored access keys again`,
  );
}

/** Writes what the drive lacks. A differing generated secret stays, because it may be the undamaged one. */
export async function saveSecrets(folder: string, wanted: StoredSecrets): Promise<void> {
  const found = await readSecrets(folder);
  if (wanted.generated && !found.generated) await write(folder, GENERATED_FILE, wanted.generated);
  if (wanted.derived.some((secret) => !found.derived.includes(secret))) {
    await write(folder, DERIVED_FILE, wanted.derived.join("\n"));
  }
}

async function write(folder: string, name: string, text: string): Promise<void> {
  await mkdir(path.join(folder, OWN_FOLDER), { recursive: true });
  const files = {
    ...systemFiles,
    open: (file, flags) => systemFiles.open(file, flags, 0o600),
  } satisfies typeof systemFiles;
  await replaceFile(files, path.join(folder, OWN_FOLDER, name), (handle) => handle.writeFile(`${text}\n`));
}
