import type { ContinuousBackupStatus } from "../../../src/api/schemas/continuous-backup.ts";
import { Cask } from "../../../src/client/cask-on-node.ts";
import { until } from "../processes/processes.ts";
import { ROOT, type Server } from "../takeover/server.ts";

export async function backupStatusOf(server: Server): Promise<ContinuousBackupStatus> {
  const response = await fetch(`${server.consoleUrl}/status/`, { headers: { authorization: `Bearer ${ROOT.secret}` } });
  return ((await response.json()) as { continuous_backup: ContinuousBackupStatus }).continuous_backup;
}

/** Waits until the server says that all changes so far are saved. */
export async function untilSaved(server: Server, timeoutMs = 60_000): Promise<void> {
  const now = new Date().toISOString();
  await until("all is saved", async () => ((await backupStatusOf(server)).saved_until ?? "") > now, timeoutMs);
}

export function clientOf(server: Server): Cask {
  return new Cask({ nodes: server.consoleUrl, token: ROOT.secret });
}
