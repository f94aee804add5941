import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { TemporaryFolders } from "../processes/temporary-folder.ts";
import { CASK, Server } from "../takeover/server.ts";
import { succeeding } from "./operator-shell.ts";

export const PASSWORD = { CASK_BACKUP_PASSWORD: "four words and a 5th" };

const folders = new TemporaryFolders();
export let folder: string;
export let target: string;

/** Gives each test a new `folder` with a `target` in it, and stops its servers. */
export function useBackupFolder(): void {
  beforeEach(async () => {
    folder = await folders.make();
    target = join(folder, "backup");
  });
  afterEach(() => Server.stopAll());
  afterAll(() => folders.removeAll());
}

export const startWithBackup = (drive: string, more = {}) =>
  Server.start(CASK, join(folder, drive), { CASK_BACKUP: `${target} every=1s`, ...more });

export const statusOf = async (server: Server, line: string) => (await server.send(line)).status;

/** Returns the name of the new snapshot. */
export async function backUpOnce(server: Server): Promise<string> {
  const output = await succeeding(server, `cask backup ${target}`);
  return /^(\S+): saved /m.exec(output)?.[1] as string;
}

export function loseReplicas(): void {
  for (const entry of readdirSync(join(folder, "data"), { recursive: true, withFileTypes: true })) {
    if (entry.isFile() && entry.parentPath.includes("/sha1")) rmSync(join(entry.parentPath, entry.name));
  }
}
