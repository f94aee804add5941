import type { Cask } from "../client/cask-on-node.ts";
import type { Clock } from "../core/async/clock.ts";
import { hasCode, messageOf } from "../core/errors.ts";
import { SystemRandom } from "../core/random.ts";
import type { BackupState } from "../protocol/restore-line.ts";
import { pathTo } from "../protocol/routes.ts";

const RENEW_MS = 60_000;
const ID_BYTES = 8;

export interface AnnouncementOptions {
  readonly cask: Cask;
  readonly clock: Clock;
  /** The expected interval between backups. See `BackupReport`. */
  readonly everySeconds?: number | null | undefined;
  readonly onNote?: ((text: string) => void) | undefined;
}

/**
 * Lets the cluster keep deleted bytes while `work` runs, and reports the result for the dashboard. A
 * cluster that can't note that, for example because its disks are full, is backed up anyway.
 */
export async function whileAnnounced<T extends { readonly problems: number; readonly shrunk?: boolean }>(
  { cask, clock, everySeconds, onNote }: AnnouncementOptions,
  work: () => Promise<T>,
): Promise<T> {
  const id = new SystemRandom().hex(ID_BYTES);
  const report = (state: Omit<BackupState, "id">) => {
    const body = () => new Blob([JSON.stringify({ id, ...state })], { type: "application/json" });
    return cask.requests.json(pathTo("backup-state"), { method: "POST", body });
  };
  const warn = (error: unknown) => onNote?.(`the cluster did not note this backup: ${messageOf(error)}`);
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
  let last: Omit<BackupState, "id"> = { state: "failed" };
  try {
    const result = await work();
    last = {
      state: "saved",
      problems: result.problems,
      every_seconds: everySeconds,
      shrunk: result.shrunk || undefined,
    };
    return result;
  } finally {
    ended.abort();
    await renewing;
    await report(last).catch(warn);
  }
}
