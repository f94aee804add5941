import type { BackupState } from "../../api/schemas/restore-line.ts";
import { pathTo } from "../../api/schemas/routes.ts";
import type { Cask } from "../../client/cask-on-node.ts";
import type { Clock } from "../../core/async/clock.ts";
import { hasCode, messageOf } from "../../core/errors.ts";
import { SystemRandom } from "../../core/random.ts";

const RENEW_MS = 60_000;
const ID_BYTES = 8;

type Report = Omit<BackupState, "id"> & { readonly secondWriter?: true | undefined };

export interface AnnouncementOptions {
  readonly cask: Cask;
  readonly clock: Clock;
  /** The name under which the cluster keeps the results for this target (`targetLabel`). */
  readonly label?: string | undefined;
  /** Whether that target is encrypted. */
  readonly isEncrypted?: boolean;
  /** The expected interval between backups. See `BackupReport`. */
  readonly everySeconds?: number | null | undefined;
  readonly onNote?: ((text: string) => void) | undefined;
}

interface SnapshotOutcome {
  readonly problems: number;
  readonly shrunk?: boolean;
  readonly rolledBack?: true;
  readonly secondWriter?: true;
}

/** Like `whileHeld`, and reports the new snapshot for the dashboard. */
export function whileAnnounced<T extends SnapshotOutcome>(
  options: AnnouncementOptions,
  work: () => Promise<T>,
): Promise<T> {
  return whileHeld(options, work, ({ problems, shrunk, rolledBack, secondWriter }) => ({
    state: "saved",
    problems,
    shrunk: shrunk || rolledBack || secondWriter,
    secondWriter,
  }));
}

/**
 * Lets the cluster keep deleted bytes while `work` runs. A cluster that can't note that, for example because its disks
 * are full, is backed up anyway.
 */
export async function whileHeld<T>(
  options: AnnouncementOptions,
  work: () => Promise<T>,
  reportOf: (result: T) => Report = () => ({ state: "ended" }),
): Promise<T> {
  const { clock } = options;
  const { report, warn } = newReporter(options);
  await report({ state: "running" }).catch((error: unknown) => {
    if (hasCode(error, "FORBIDDEN") || hasCode(error, "PEER_FAILED")) throw error;
    warn(error);
  });
  const ended = new AbortController();
  const renew = async () => {
    while (!ended.signal.aborted) {
      await clock.sleep(RENEW_MS, ended.signal);
      await report({ state: "running" }).catch(warn);
    }
  };
  const renewing = renew().catch(() => undefined); // its sleep was aborted
  let last: Report = { state: "failed" };
  try {
    const result = await work();
    last = reportOf(result);
    return result;
  } finally {
    ended.abort();
    await renewing;
    await report(last).catch(warn);
  }
}

/** Reports a backup that has failed before it was announced, such as one whose target can't be reached. */
export async function announceFailure(options: AnnouncementOptions): Promise<void> {
  const { report, warn } = newReporter(options);
  await report({ state: "failed" }).catch(warn);
}

/** Returns a function that sends the reports of one backup, and one that notes their errors. */
function newReporter({ cask, label, isEncrypted = false, everySeconds, onNote }: AnnouncementOptions) {
  const id = new SystemRandom().hex(ID_BYTES);
  const query = label === undefined ? "" : `?target=${encodeURIComponent(label)}&encrypted=${isEncrypted}`;
  const report = ({ secondWriter, ...state }: Report) => {
    const suffix = query && secondWriter ? `${query}&second_writer` : query;
    const text = JSON.stringify({ id, every_seconds: everySeconds, ...state });
    const body = () => new Blob([text], { type: "application/json" });
    return cask.requests.json(pathTo("backup-state") + suffix, { method: "POST", body });
  };
  const warn = (error: unknown) => onNote?.(`the cluster did not record this backup: ${messageOf(error)}`);
  return { report, warn };
}
