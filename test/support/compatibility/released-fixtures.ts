import { readFileSync } from "node:fs";
import { brotliDecompressSync } from "node:zlib";
import { untilSaved } from "../backup/offsite.ts";
import { TemporaryFolders } from "../processes/temporary-folder.ts";
import { type PackedFolder, unpackFolder } from "../storage/packed-folder.ts";
import { allEncrypted } from "../takeover/sample.ts";
import { CASK, Server } from "../takeover/server.ts";
import { BACKUP_PASSWORD, observe, type ReleasedData } from "./released-data.ts";
import { fixtureOf } from "./releases.ts";

export const folders = new TemporaryFolders();

/** Stops the servers of each test, and removes its folders. */
export function useReleasedData(): void {
  afterEach(async () => {
    await Server.stopAll();
    await folders.removeAll();
  });
}

const decoded = new Map<string, ReleasedData>();

export function dataOf(release: string): ReleasedData {
  const decode = () => JSON.parse(brotliDecompressSync(readFileSync(fixtureOf(release, "data.json.br"))).toString());
  const data: ReleasedData = decoded.get(release) ?? decode();
  decoded.set(release, data);
  return data;
}

export async function unpacked(packed: PackedFolder): Promise<string> {
  const folder = await folders.make();
  unpackFolder(packed, folder);
  return folder;
}

export function testContinuedBackup(...kinds: ("encrypted" | "plain")[]): void {
  test.each(kinds)("the %s backup of 0.9.0 is continued by the server that made it", async (kind) => {
    const { drive, env, backup, encryptedBackup } = dataOf("0.9.0");
    const target = await unpacked(kind === "plain" ? backup : encryptedBackup!.target);
    const password = kind === "plain" ? {} : { CASK_BACKUP_PASSWORD: BACKUP_PASSWORD };
    const server = await Server.start(CASK, await unpacked(drive), {
      ...env,
      ...password,
      CASK_BACKUP: `${target} every=1s`,
    });
    await server.send("PUT /native/later", "after the upgrade");
    await untilSaved(server);
    const observed = await observe(server);
    await server.stop();

    const replacement = await Server.start(CASK, await folders.make(), env);
    Object.assign(replacement.cliVariables, password);
    await replacement.cask("restore", target, "--keys");
    expect(await observe(replacement)).toEqual(allEncrypted(observed));
  });
}
