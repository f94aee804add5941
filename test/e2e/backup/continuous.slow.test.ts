import { execFile, spawnSync } from "node:child_process";
import { hash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { backupStatusOf, clientOf, untilSaved } from "../../support/backup/offsite.ts";
import { INHERITED, until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { CASK, hasMinio, MINIO, ROOT, Server } from "../../support/takeover/server.ts";

const hasTools = hasMinio() && String(spawnSync("mc", ["--version"]).stdout).includes("MinIO");
if (!hasTools) console.log("continuous backup to MinIO: skipped, because it needs minio and mc");

const TARGET_KEY = { name: "the-key-for-the-target", secret: "its-secret" };
const CREDENTIALS = {
  AWS_ACCESS_KEY_ID: TARGET_KEY.name,
  AWS_SECRET_ACCESS_KEY: TARGET_KEY.secret,
  AWS_REGION: "us-east-1",
};

const folders = new TemporaryFolders();
afterAll(() => Server.stopAll().then(() => folders.removeAll()));

/** The code blocks of the manual's recipe. */
function recipe() {
  const section = readFileSync("docs/backup.md", "utf8").split(
    "## Protect the target against a stolen key",
  )[1] as string;
  const [policy = "", setUp = "", rescue = ""] = [...section.matchAll(/```\w+\n(.*?)```/gs)].map((match) => match[1]);
  return { policy, setUp, copy: rescue.split("\n")[0] as string };
}

/** Overwrites and deletes all that the target's key allows. */
async function vandalize(offsite: Server): Promise<void> {
  const send = async (line: string, body = "", headers = {}) =>
    (await offsite.send(line, body, headers, TARGET_KEY)).status;
  const suspended = "<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>";
  expect(await send("PUT /backups?versioning=", suspended)).toBe(403);
  expect(await send("DELETE /backups?lifecycle=")).toBe(403);
  const { Versions = [] } = await offsite.s3.listObjectVersions({ Bucket: "backups" });
  for (const { Key, VersionId } of Versions) {
    expect(await send(`PUT /backups/${Key}`, "ransom")).toBe(200);
    expect(await send(`DELETE /backups/${Key}`)).toBe(204);
    expect(await send(`DELETE /backups/${Key}?versionId=${VersionId}`)).toBe(403);
  }
  const objects = Versions.map(
    ({ Key, VersionId }) => `<Object><Key>${Key}</Key><VersionId>${VersionId}</VersionId></Object>`,
  );
  const batch = `<Delete>${objects.join("")}</Delete>`;
  expect(await send("POST /backups?delete=", batch, { "content-md5": hash("md5", batch, "base64") })).toBe(200);
  for (const path of ["/backups/cask/contents/", "/backups"])
    await send(`DELETE ${path}`, "", { "x-minio-force-delete": "true" });
  expect((await offsite.s3.listObjectsV2({ Bucket: "backups", Prefix: "cask/contents/" })).KeyCount).toBe(0);
}

(hasTools ? test : test.skip)(
  "with the manual's recipe, objects, blobs and users survive the loss of the server and a stolen key for the target",
  async () => {
    const folder = await folders.make();
    const offsite = await Server.start(MINIO, join(folder, "offsite"));
    const env = {
      ...INHERITED,
      HOME: folder,
      MC_HOST_offsite: offsite.url.replace("//", `//${ROOT.name}:${ROOT.secret}@`),
    };
    const shell = (script: string) => promisify(execFile)("sh", ["-ec", script], { cwd: folder, env });
    writeFileSync(join(folder, "cask-backup.json"), recipe().policy);
    await shell(recipe().setUp);

    const settings = {
      ...CREDENTIALS,
      CASK_BACKUP: `s3://backups/cask endpoint=${offsite.url} every=1s`,
      CASK_ENCRYPT_ALL: "false",
    };
    const server = await Server.start(CASK, join(folder, "data"), settings);
    await server.send("PUT /docs");
    await server.send("PUT /docs/early", "in the snapshot");
    await untilSaved(server);
    await server.send("PUT /docs/late", "in a change file", { "x-amz-server-side-encryption": "AES256" });
    const blob = await clientOf(server).store("in a blob list");
    const user = JSON.parse((await server.cask("--json", "key", "add", "app", "docs")).stdout);
    await untilSaved(server);
    expect((await server.cask("status")).stdout).toContain(
      `backup to s3://backups/cask at ${offsite.url}: saved until 2`,
    );
    await server.stop("SIGKILL");

    const replacement = await Server.start(CASK, join(folder, "new"), settings);
    await until("it refuses the target", async () =>
      /another cluster/.test((await backupStatusOf(replacement)).error ?? ""),
    );
    const beforeAttack = new Date().toISOString();
    await vandalize(offsite);

    await shell(recipe().copy.replace(/--rewind \S+/, `--rewind ${beforeAttack}`));
    const { stdout } = await replacement.cask("restore", join(folder, "rescued"), "--keys");
    expect(stdout).toContain("with the changes until");
    expect(await (await clientOf(replacement).fetch(blob.key))?.text()).toBe("in a blob list");
    expect(String((await replacement.send("GET /docs/early", "", {}, user)).body)).toBe("in the snapshot");
    expect(String((await replacement.send("GET /docs/late", "", {}, user)).body)).toBe("in a change file");
  },
  120_000,
);
