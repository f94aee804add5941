import type { Config } from "../config/config.ts";
import { isSet, type Start } from "../config/minio/translation.ts";
import { cannotStart } from "../config/minio/variables.ts";
import type { Random } from "../core/random.ts";
import type { Drive } from "./layout/drive.ts";
import type { MachineLayout } from "./layout/machine-layout.ts";
import { damagedSecret, deriveSecret, joinSecrets, saveSecrets } from "./layout/secrets.ts";

interface Choice {
  readonly start: Start;
  readonly config: Config;
  readonly layout: Pick<MachineLayout, "own" | "drives">;
  readonly random: Random;
  /** Whether the command line is a distributed one. */
  readonly derives: boolean;
}

/** The operator's secret wins. A distributed command line derives one, and a lone server generates one. */
export async function chooseSecrets({ start, config, layout, random, derives }: Choice) {
  const drives = [...layout.own, ...layout.drives.filter(({ state }) => state === "empty")];
  const given = isSet(start.env, "CASK_CLUSTER_SECRET") ? config.CASK_CLUSTER_SECRET : undefined;
  const root = derives && !given ? config.CASK_ADMIN_KEY : undefined;
  if (root && !config.CASK_CLUSTER_SECRET_OLD && hadGivenSecret(layout.own)) {
    throw cannotStart(
      "this machine last ran with CASK_CLUSTER_SECRET, which the stored access keys need. Keep it set, or start all machines once with it as CASK_CLUSTER_SECRET_OLD",
    );
  }
  const derived = root && deriveSecret(`${root.name}:${root.secret}`);
  const stored = joinSecrets(
    drives.flatMap(({ secrets }) => secrets ?? []),
    derived,
  );
  let current = given ?? derived ?? stored.generated;
  if (current === undefined) {
    const damaged = drives.find(({ secrets }) => secrets?.isDamaged);
    if (damaged) throw damagedSecret(damaged.folder);
    const hasNeighbors = isSet(start.env, "CASK_NEIGHBORS");
    if (hasNeighbors && (derives || start.folders.length > 1))
      throw cannotStart("set the same CASK_CLUSTER_SECRET on all machines");
    current = stored.generated = random.hex(24);
    // The operator must copy it to the machines for which this one is about to wait.
    if (hasNeighbors) await saveSecrets(start.folders[0], stored);
  }
  return { ...stored, current, former: [...stored.variants, ...stored.derived].filter((secret) => secret !== current) };
}

/** Without a record, that is assumed unless the drives show a lone server with a secret of its own. */
function hadGivenSecret(drives: readonly Drive[]): boolean {
  if (!drives[0]) return false;
  const { record, secrets, known } = drives[0];
  if (record) return record.layout.isSecretGiven;
  const wasAlone = known?.members.every(({ uuid }) => drives.some(({ node }) => node === uuid));
  return !secrets?.derived.length && !(secrets?.generated && wasAlone);
}
