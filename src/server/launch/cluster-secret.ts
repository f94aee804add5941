import { type Config, loadConfig } from "../../config/config.ts";
import { LOCAL_SECRET_PLACEHOLDER } from "../../config/local-secret.ts";
import { isSet, type LocalCommand, settingOf } from "../../config/minio/translation.ts";
import { cannotStart } from "../../config/minio/variables.ts";
import { hasCode } from "../../core/errors.ts";
import type { Random } from "../../core/random.ts";
import { Keyring } from "../../model/encryption/keyring.ts";
import { deriveSecret } from "../../model/iam/seal.ts";
import type { Drive } from "./layout/drive.ts";
import type { MachineLayout } from "./layout/machine-layout.ts";
import {
  damagedSecretError,
  joinSecrets,
  lockedSecretMessage,
  openSecrets,
  saveSecrets,
  setAside,
} from "./layout/secrets.ts";

interface SecretSources {
  readonly start: LocalCommand;
  readonly config: Config;
  readonly layout: Pick<MachineLayout, "own" | "drives">;
  readonly random: Random;
  readonly isDistributedLine: boolean;
  /** Nothing may be written to the drives. */
  readonly isPreview?: boolean;
}

interface ChosenSecrets {
  readonly current: string;
  /** Secrets that this machine used before. Stored access keys and backups may still be encrypted with them. */
  readonly former: readonly string[];
  /** Whether the current secret exists only on the drives. */
  readonly isGenerated: boolean;
  readonly keys: DriveKeys;
  /** Writes the generated and derived secrets to a drive. */
  readonly save: (folder: string) => Promise<void>;
}

/** The secrets that were found on one drive. */
type DriveCopy = ReturnType<typeof openSecrets> & { readonly folder: string };

/**
 * Chooses the cluster secret. The operator's own comes first. Without one, a distributed command line derives it from
 * the root credentials, and any other server uses the one on its drives, or generates one.
 *
 * Stored access keys are encrypted with the secret, so a server that replaced it by mistake would lock all users out.
 * Wherever the former secret is merely unavailable, this rejects with BAD_CONFIG instead.
 */
export async function chooseSecrets(sources: SecretSources): Promise<ChosenSecrets> {
  const { start, config, layout, random } = sources;
  const given = isSet(start.env, "CASK_CLUSTER_SECRET") ? config.CASK_CLUSTER_SECRET : undefined;
  if (given === LOCAL_SECRET_PLACEHOLDER) {
    const advice =
      "Choose your own. If the server has run with this one, start it once with it as CASK_CLUSTER_SECRET_OLD";
    throw cannotStart(`CASK_CLUSTER_SECRET is a placeholder that everybody knows, and allows everything. ${advice}`);
  }
  const derived = given ? undefined : deriveFromRoot(sources);

  const keys = new DriveKeys(config.CASK_ENCRYPTION_KEYS);
  const drives = [...layout.own, ...layout.drives.filter(({ state }) => state === "empty")];
  const copies = drives.map(({ folder, secrets }) => ({ folder, ...openSecrets(secrets, keys.keyring) }));
  const stored = joinSecrets(copies, derived);
  const save = (folder: string) => saveSecrets(folder, stored, keys, random);

  let current = given ?? derived ?? stored.generated;
  const wouldStorePlaintext = !given && keys.keyring.isEmpty;
  if (current === undefined || wouldStorePlaintext) assertNoneLocked(copies);
  if (current === undefined) {
    current = await generateSecret(sources, copies);
    stored.generated = current;
    // Save the secret now: the operator must copy it to the machines for which this one is about to wait.
    if (isSet(start.env, "CASK_NEIGHBORS") && !sources.isPreview) await save(start.folders[0]);
  }

  const known = new Set([...stored.variants, ...stored.derived, ...secretsOfFormerReadings(start)]);
  const former = [...known].filter((secret) => secret !== current);
  return { current, former, isGenerated: !given && !derived, keys, save };
}

/** Returns undefined unless the command line is a distributed one, and there is a root user. */
function deriveFromRoot({ config, layout, isDistributedLine }: SecretSources): string | undefined {
  const root = config.CASK_ADMIN_KEY;
  if (!isDistributedLine || !root) return undefined;
  if (hadGivenSecret(layout.own) && !config.CASK_CLUSTER_SECRET_OLD) {
    const problem = "this machine last ran with CASK_CLUSTER_SECRET, which the stored access keys need";
    throw cannotStart(`${problem}. Keep it set, or start all machines once with it as CASK_CLUSTER_SECRET_OLD`);
  }
  return deriveSecret(`${root.name}:${root.secret}`);
}

/** Throws if a drive's secrets are encrypted with a master key that is neither configured nor declared lost. */
function assertNoneLocked(copies: readonly DriveCopy[]): void {
  const locked = copies.find(({ lockedBy }) => lockedBy.length > 0);
  if (!locked) return;
  const lost = locked.lockedBy.map((id) => `lost:${id}`).join();
  const sentences = [
    lockedSecretMessage(locked.folder, locked.lockedBy),
    'To do without it, see "The cluster secret" in docs/encryption-reference.md',
    `If it is lost, add ${lost} instead`,
    "Stored access keys may then stop working",
  ];
  throw cannotStart(sentences.join(". "));
}

async function generateSecret(
  { start, random, isDistributedLine, isPreview }: SecretSources,
  copies: readonly DriveCopy[],
): Promise<string> {
  const [readProblem] = copies.flatMap((copy) => copy.readProblem ?? []);
  if (readProblem !== undefined) throw cannotStart(readProblem);
  const damaged = copies.find(({ isDamaged }) => isDamaged);
  if (damaged) throw damagedSecretError(damaged.folder);
  const needsSharedSecret = isSet(start.env, "CASK_NEIGHBORS") && (isDistributedLine || start.folders.length > 1);
  if (needsSharedSecret) throw cannotStart("set the same CASK_CLUSTER_SECRET on all machines");
  for (const { folder, files } of copies) {
    const [lostKeyId] = files.generated.lockedBy;
    if (lostKeyId && !isPreview) await setAside(folder, lostKeyId);
  }
  return random.hex(24);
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
 * Earlier builds read a `#` in MINIO_CONFIG_ENV_FILE differently: it ended the root password, or was always a part of
 * it. Their backups are encrypted with the secret that was derived from that password, and may be restored to empty
 * drives.
 */
function secretsOfFormerReadings(start: LocalCommand): string[] {
  return start.minio.formerReadings().flatMap((minio) => secretIfOther(start, minio));
}

function secretIfOther(start: LocalCommand, minio: LocalCommand["minio"]): string[] {
  try {
    const given = settingOf({ ...start, minio }, "CASK_ADMIN_KEY");
    if (given === settingOf(start, "CASK_ADMIN_KEY")) return [];
    const root = loadConfig({ CASK_ADMIN_KEY: given }).config.CASK_ADMIN_KEY;
    return root ? [deriveSecret(`${root.name}:${root.secret}`)] : [];
  } catch (error) {
    if (hasCode(error, "BAD_CONFIG")) return []; // no server has started with these credentials
    throw error;
  }
}

/**
 * Whether the machine last ran with CASK_CLUSTER_SECRET. Without a layout record, that is assumed unless the drives
 * show a derived secret, or a lone server with a generated one.
 */
function hadGivenSecret(drives: readonly Drive[]): boolean {
  if (!drives[0]) return false;
  const { record, secrets, known } = drives[0];
  if (record) return record.layout.isSecretGiven;
  const wasAlone = known?.members.every(({ uuid }) => drives.some(({ node }) => node === uuid));
  const [readProblem] = Object.values(secrets?.unreadable ?? {});
  if (readProblem !== undefined) throw cannotStart(readProblem);
  return !secrets?.derived && !(secrets?.generated && wasAlone);
}
