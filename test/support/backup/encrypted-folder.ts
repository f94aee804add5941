import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { promisify } from "node:util";
import { TemporaryFolders } from "../processes/temporary-folder.ts";
import { CASK, Server } from "../takeover/server.ts";

export const run = promisify(execFile);
export const PASSWORD = { CASK_BACKUP_PASSWORD: "several words, #1 of them: schön" };
export const LONG_TEXT = randomBytes(100_000).toString("hex");

export const folders = new TemporaryFolders();

export function testUnless(reason: string | null) {
  if (reason) console.log(`a test of encrypted backups: skipped, because ${reason}`);
  return reason ? test.skip : test;
}

export let server: Server;
export let target: string;

/** Backs up one object to the encrypted folder `target`, for all tests of a group. */
export function useEncryptedFolder(): void {
  beforeAll(async () => {
    const folder = await folders.make();
    target = join(folder, "backup");
    // With a master key, the backup would hold the object's ciphertext.
    server = await Server.start(CASK, join(folder, "data"), { MINIO_KMS_SECRET_KEY: "" });
    server.cliVariables = PASSWORD;
    await server.send("PUT /docs");
    await server.send("PUT /docs/long", LONG_TEXT);
    await server.cask("backup", target);
  });
}
