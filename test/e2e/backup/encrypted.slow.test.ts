import { spawnSync } from "node:child_process";
import { hash, randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { gunzipSync } from "node:zlib";
import {
  folders,
  LONG_TEXT,
  PASSWORD,
  run,
  target,
  testUnless,
  useEncryptedFolder,
} from "../../support/backup/encrypted-folder.ts";
import { clientOf, untilSaved } from "../../support/backup/offsite.ts";
import { CASK, hasMinio, MINIO, ROOT, Server } from "../../support/takeover/server.ts";

jest.setTimeout(240_000);

const PYTHON = process.env["TINK_PYTHON"] ?? "python3";
afterAll(() => Server.stopAll().then(() => folders.removeAll()));

async function filesInBucket(offsite: Server): Promise<Map<string, Buffer>> {
  const { Contents = [] } = await offsite.s3.listObjectsV2({ Bucket: "backups" });
  const files = new Map<string, Buffer>();
  for (const { Key = "" } of Contents) {
    const { Body } = await offsite.s3.getObject({ Bucket: "backups", Key });
    files.set(Key, await buffer(Body as Readable));
  }
  return files;
}

testUnless(hasMinio() ? null : "it needs minio")(
  "an encrypted bucket reveals nothing, restores objects, blobs and users, and reports changed files",
  async () => {
    const folder = await folders.make();
    const offsite = await Server.start(MINIO, join(folder, "offsite"));
    await offsite.send("PUT /backups");
    const credentials = { AWS_ACCESS_KEY_ID: ROOT.name, AWS_SECRET_ACCESS_KEY: ROOT.secret, AWS_REGION: "" };
    const settings = { ...credentials, CASK_BACKUP: `s3://backups/cask endpoint=${offsite.url} every=1s` };
    const target = ["s3://backups/cask", "--endpoint", offsite.url];
    const large = randomBytes(9 * 2 ** 20);

    const server = await Server.start(CASK, join(folder, "data"), {
      ...settings,
      ...PASSWORD,
      CASK_ENCRYPT_ALL: "false",
    });
    await server.send("PUT /personnel");
    await server.send("PUT /personnel/large", large);
    await untilSaved(server);
    await server.send("PUT /personnel/dismissals", "text of an object", { "x-amz-tagging": "reason=confidential" });
    const blob = await clientOf(server).store("text of a blob");
    const user = JSON.parse((await server.cask("--json", "key", "add", "payroll", "personnel")).stdout);
    await untilSaved(server);
    await untilSaved(server); // a round's blobs may end after its changes
    await server.stop("SIGKILL");

    const files = await filesInBucket(offsite);
    const visible = [...files].map(([path, bytes]) => path + (bytes[0] === 0x1f ? gunzipSync(bytes) : bytes)).join();
    const secrets = ["personnel", "dismissals", "confidential", "payroll", "text of", hash("sha1", "text of a blob")];
    expect(secrets.filter((secret) => visible.includes(secret))).toEqual([]);

    const passwordFile = join(folder, "password");
    writeFileSync(passwordFile, "\ufeffthe next password\r\n");
    const next = { CASK_BACKUP_PASSWORD_FILE: passwordFile };
    server.cliVariables = { ...credentials, ...PASSWORD };
    await server.cask("backup", "password", ...target, "--new-password-file", passwordFile);
    server.cliVariables = { ...credentials, CASK_BACKUP_PASSWORD: "the next password" };
    await server.cask("restore", ...target, "--to", join(folder, "exported"));
    expect(readFileSync(join(folder, "exported/personnel/large")).equals(large)).toBe(true);

    const replacement = await Server.start(CASK, join(folder, "new"), { ...settings, ...next });
    replacement.cliVariables = { ...credentials, ...next };
    await replacement.cask("restore", ...target, "--keys");
    expect(await (await clientOf(replacement).fetch(blob.key))?.text()).toBe("text of a blob");
    expect(String((await replacement.send("GET /personnel/dismissals", "", {}, user)).body)).toBe("text of an object");
    await replacement.cask("backup", ...target);
    await untilSaved(replacement);
    await replacement.stop();

    const contents = [...files]
      .filter(([path]) => path.includes("/contents/"))
      .map(([path, bytes]) => ({ path, bytes }));
    const [flipped, truncated, swapped] = contents;
    if (!flipped || !truncated || !swapped) throw new Error("expected three contents");
    flipped.bytes.writeUInt8(flipped.bytes.readUInt8(45) ^ 1, 45);
    await offsite.send(`PUT /backups/${flipped.path}`, flipped.bytes);
    await offsite.send(`PUT /backups/${truncated.path}`, truncated.bytes.subarray(0, -1));
    await offsite.send(`PUT /backups/${swapped.path}`, truncated.bytes);
    await expect(replacement.cask("backup", "check", ...target)).rejects.toMatchObject({
      stdout: expect.stringContaining("PROBLEMS: 3"),
    });
  },
);

const hasLibraries = spawnSync(PYTHON, ["-c", "import tink, cryptography"]).status === 0;

describe("an encrypted folder", () => {
  useEncryptedFolder();

  testUnless(hasLibraries ? null : "it needs `pip install tink cryptography`")(
    "is read by a program that follows the manual",
    async () => {
      const args = ["test/support/clients/read-encrypted-backup.py", target, "docs", "long"];
      expect((await run(PYTHON, args, { env: { ...process.env, ...PASSWORD } })).stdout).toBe(LONG_TEXT);
    },
  );
});
