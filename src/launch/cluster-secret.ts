import { type Config, loadConfig } from "../config/config.ts";
import { isSet, type LocalCommand, settingOf } from "../config/minio/translation.ts";
import { cannotStart } from "../config/minio/variables.ts";
import { hasCode } from "../core/errors.ts";
import type { Random } from "../core/random.ts";
import { Keyring } from "../encryption/keyring.ts";
import { deriveSecret } from "../iam/seal.ts";
import type { Drive } from "./layout/drive.ts";
import type { MachineLayout } from "./layout/machine-layout.ts";
import { damagedSecret, joinSecrets, lockedSecret, openSecrets, saveSecrets, setAside } from "./layout/secrets.ts";

interface Choice {
  readonly start: LocalCommand;
  readonly config: Config;
  readonly layout: Pick<MachineLayout, "own" | "drives">;
  readonly random: Random;
  /** Whether the command line is a distributed one. */
  readonly isDistributedLine: boolean;
}

/** The operator's secret wins. A distributed command line derives one, and a lone server generates one. */
export async function chooseSecrets({ start, config, layout, random, isDistributedLine }: Choice) {
  const drives = [...layout.own, ...layout.drives.filter(({ state }) => state === "empty")];
  const given = isSet(start.env, "CASK_CLUSTER_SECRET") ? config.CASK_CLUSTER_SECRET : undefined;
  const root = isDistributedLine && !given ? config.CASK_ADMIN_KEY : undefined;
  if (root && !config.CASK_CLUSTER_SECRET_OLD && hadGivenSecret(layout.own)) {
    throw cannotStart(
      "this machine last ran with CASK_CLUSTER_SECRET, which the stored access keys need. Keep it set, or start all machines once with it as CASK_CLUSTER_SECRET_OLD",
    );
  }
  const derived = root && deriveSecret(`${root.name}:${root.secret}`);
  const keys = new DriveKeys(config.CASK_ENCRYPTION_KEYS);
  const copies = drives.map(({ folder, secrets }) => ({ folder, ...openSecrets(secrets, keys.keyring) }));
  const stored = joinSecrets(copies, derived);
  const save = (folder: string) => saveSecrets(folder, stored, keys, random);
  let current = given ?? derived ?? stored.generated;
  const locked = copies.find(({ lockedBy }) => lockedBy.length > 0);
  // A start without any master key would store the secret in the clear.
  if (locked && !given && (current === undefined || keys.keyring.isEmpty)) {
    const lost = locked.lockedBy.map((id) => `lost:${id}`).join();
    throw cannotStart(
      `${lockedSecret(locked.folder, locked.lockedBy)}. To do without it, see "The cluster secret" in docs/encryption.md. If it is lost, add ${lost} instead. Stored access keys may then stop working`,
    );
  }
  if (current === undefined) {
    const damaged = copies.find(({ isDamaged }) => isDamaged);
    if (damaged) throw damagedSecret(damaged.folder);
    const hasNeighbors = isSet(start.env, "CASK_NEIGHBORS");
    if (hasNeighbors && (isDistributedLine || start.folders.length > 1))
      throw cannotStart("set the same CASK_CLUSTER_SECRET on all machines");
    for (const { folder, files } of copies) {
      const [lostKey] = files.generated.lockedBy;
      if (lostKey) await setAside(folder, lostKey);
    }
    current = stored.generated = random.hex(24);
    // The operator must copy it to the machines for which this one is about to wait.
    if (hasNeighbors) await save(start.folders[0]);
  }
  const known = new Set([...stored.variants, ...stored.derived, ...secretsOfCutPassword(start)]);
  const former = [...known].filter((secret) => secret !== current);
  return { current, former, isGenerated: !given && !derived, keys, save };
}

/** The master keys with which a machine encrypts the secrets on its drives. */
class DriveKeys {
  keyring: Keyring;
  /** Whether the server has started with these keys. */
  areConfirmed = false;
  private entries: readonly string[];

  constructor(entries: readonly string[]) {
    this.entries = entries;
    this.keyring = new Keyring(entries);
  }

  /** Entries that have none of the former keys are probably a mistake, so the former keys stay valid beside them. */
  renew(entries: readonly string[]): void {
    const former = new Keyring(this.entries);
    if (former.isEmpty || new Keyring(entries).ids.some((id) => former.ids.includes(id))) this.entries = entries;
    this.keyring = new Keyring([...entries, ...this.entries]);
  }
}

/**
 * Up to version 0.5, a root password in MINIO_CONFIG_ENV_FILE ended at its first `#`. Backups from then are encrypted
 * with the secret that was derived from it, and may be restored to empty drives.
 */
function secretsOfCutPassword(start: LocalCommand): string[] {
  if (start.minio.ambiguous.length === 0) return [];
  try {
    const given = settingOf({ ...start, minio: start.minio.asDotenv() }, "CASK_ADMIN_KEY");
    const root = loadConfig({ CASK_ADMIN_KEY: given }).config.CASK_ADMIN_KEY;
    return root ? [deriveSecret(`${root.name}:${root.secret}`)] : [];
  } catch (error) {
    if (hasCode(error, "BAD_CONFIG")) return []; // no server has started with these credentials
    throw error;
  }
}

/** Without a record, that is assumed unless the drives show a lone server with a secret of its own. */
function hadGivenSecret(drives: readonly Drive[]): boolean {
  if (!drives[0]) return false;
  const { record, secrets, known } = drives[0];
  if (record) return record.layout.isSecretGiven;
  const wasAlone = known?.members.every(({ uuid }) => drives.some(({ node }) => node === uuid));
  return !secrets?.derived && !(secrets?.generated && wasAlone);
}
