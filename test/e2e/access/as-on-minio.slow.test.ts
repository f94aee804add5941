/** Uses the real `mc` on cask and on MinIO. The policies follow "Access Management" in MinIO's manual. */
import { execFile, spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { allow, deny, negated, policy } from "../../support/access/policies.ts";
import { ROOT, startServer } from "../../support/differential/servers.ts";
import { INHERITED } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { sendSigned } from "../../support/s3/signed-request.ts";
import { hasMinio } from "../../support/takeover/server.ts";

const hasTools = hasMinio() && String(spawnSync("mc", ["--version"]).stdout).includes("MinIO");
if (!hasTools) console.log("mc admin as on MinIO: skipped, because it needs minio and mc");

const ALL = allow("*", "*");
const USER = { name: "ann", secret: "secret-of-ann" };
const REQUESTS = ["wiki", "payroll"].flatMap((bucket) => [
  `GET /${bucket}`,
  `GET /${bucket}?versions`,
  `GET /${bucket}/ann/a`,
  `GET /${bucket}/bob/a`,
  `GET /${bucket}/ann/a?versionId=null`,
  `PUT /${bucket}/ann/new`,
  `DELETE /${bucket}/ann/absent`,
  `DELETE /${bucket}/ann/absent?versionId=null`,
]);

(hasTools ? describe : describe.skip)("mc admin", () => {
  const folders = new TemporaryFolders();
  let home: string;
  let cask: Awaited<ReturnType<typeof startServer>>;
  let minio: typeof cask;

  function mc({ url }: typeof cask, line: string) {
    const env = { ...INHERITED, HOME: home, MC_HOST_it: url.replace("//", `//${ROOT.name}:${ROOT.secret}@`) };
    return promisify(execFile)("mc", line.split(" "), { env, cwd: home });
  }

  async function statusOf({ url }: typeof cask, line: string, who = ROOT): Promise<number> {
    const [method = "", path = ""] = line.split(" ");
    return (await sendSigned(url, { method, path }, who)).status;
  }

  beforeAll(async () => {
    home = await folders.make();
    [cask, minio] = await Promise.all([startServer(process.execPath, "dist/cli/cask.js"), startServer("minio")]);
    writeFileSync(join(home, "policy.json"), policy(ALL));
    for (const server of [cask, minio]) {
      for (const bucket of ["wiki", "payroll"]) {
        for (const path of ["", "/ann/a", "/bob/a"]) await statusOf(server, `PUT /${bucket}${path}`);
      }
      await mc(server, `admin user add it ${USER.name} ${USER.secret}`);
      await mc(server, "admin policy create it own policy.json");
      await mc(server, `admin policy attach it own --user ${USER.name}`);
    }
  }, 90_000);
  afterAll(async () => {
    await Promise.all([cask?.stop(), minio?.stop()]);
    await folders.removeAll();
  });

  async function allowedBy(server: typeof cask, text: string): Promise<string[]> {
    writeFileSync(join(home, "policy.json"), text);
    await mc(server, "admin policy create it own policy.json");
    const allowed: string[] = [];
    for (const line of REQUESTS) if ((await statusOf(server, line, USER)) !== 403) allowed.push(line);
    return allowed;
  }

  test.each([
    ["an Allow of all but reading", policy(negated("Action", allow("GetObject", "*")))],
    ["an Allow of all but deleting", policy(negated("Action", allow("DeleteObject", "wiki/*")))],
    ["a Deny of all but reading", policy(ALL, negated("Action", deny("GetObject", "payroll/*")))],
    ["a Deny of all but deleting", policy(ALL, negated("Action", deny("DeleteObject", "*")))],
    ["fields in lower case", policy(allow("GetObject", "wiki/*")).replaceAll(/"\w+":/g, (name) => name.toLowerCase())],
    ["an Allow of all but a bucket", policy(negated("Resource", allow("*", "payroll/*")))],
    ["a Deny of all but a prefix", policy(ALL, negated("Resource", deny("*", "wiki/ann/*")))],
  ])("gives a user with %s what MinIO does", async (_what, text) => {
    const expected = await allowedBy(minio, text);
    expect(expected).not.toEqual([]);
    expect(await allowedBy(cask, text)).toEqual(expected);
  });

  test("is told which command is not supported, also beside a bucket named minio", async () => {
    await expect(mc(cask, "admin kms key list it")).rejects.toThrow("cask does not support GET kms/v1/key/list");
    expect(await statusOf(cask, "PUT /minio")).toBe(200);
    await expect(mc(cask, "admin group add it team ann")).rejects.toThrow("cask does not support PUT update-group");
  });
});
