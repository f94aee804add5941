import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { checkConfig } from "../../../src/cli/commands/check-config.ts";
import type { Lines } from "../../../src/cli/commands/output.ts";
import type { Terminal } from "../../../src/cli/commands/terminal.ts";
import { stub } from "../../support/fakes/stub.ts";
import { opened } from "../../support/machines/opened.ts";
import { inFolder, TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const ROOT = "MINIO_ROOT_USER=admin\nMINIO_ROOT_PASSWORD=a-long-password\n";
const folders = new TemporaryFolders();
let drive: string;
beforeEach(async () => {
  drive = await folders.make();
});
afterAll(() => folders.removeAll());

/** Returns all that the check of a file prints. */
async function check(content: string, as?: string): Promise<string> {
  const folder = await folders.make();
  const file = join(folder, "env");
  writeFileSync(file, content);
  const lines: string[] = [];
  const note = (text: string) => void lines.push(text);
  const terminal = stub<Terminal>({
    note,
    result: async (_json: object, text: Lines) => note([text].flat().join("\n")),
  });
  await inFolder(folder, () => checkConfig(terminal, { file, ...(as && { as }) }, {}));
  return lines.join("\n").replaceAll(/ +/g, " ");
}

test("shows a server's settings with their sources, and writes nothing to its drives", async () => {
  const output = await check(`${ROOT}MINIO_VOLUMES=${drive}/{1...4}\nMINIO_OPTS=--address :7000\nCASK_FILES_KEEP=1d`);
  expect(output.split("\n")).toEqual(
    expect.arrayContaining([
      "CASK_ADMIN_KEY set (MINIO_ROOT_USER, MINIO_ROOT_PASSWORD)",
      "CASK_S3_API_PORT 7000 (--address)",
      "CASK_WRITE_QUORUM 2 (cask server)",
      "CASK_FILES_KEEP 1d (file) 1 day",
    ]),
  );
  expect(output).not.toMatch(/warning|everybody|a-long-password/);
  expect(readdirSync(drive)).toEqual([]);
});

test("has no warning about the settings in docs/single-server.md", async () => {
  const [, documented = ""] = /env <<END\n(.*?)^END/ms.exec(readFileSync("docs/single-server.md", "utf8")) ?? [];
  const settings = documented
    .replace("/mnt/data", drive)
    .replace(/^MINIO_CERTS_DIR=.*\n/m, "")
    .replaceAll("$(openssl rand -hex 24)", "0123456789abcdef".repeat(3));
  const output = await check(settings);
  expect(output).toContain("CASK_BACKUP ");
  expect(output).not.toContain("warning");
});

test("calls a plain node without keys open, and refuses one with only a root password", async () => {
  expect(await check("", "node")).toContain("everybody who reaches the node");
  await expect(check(ROOT, "node")).rejects.toThrow("does not protect a plain node");
});

test.each([
  ["CASK_MEMORY=2M", "Check the unit"],
  ["CASK_MEMORY=900T", "may be killed"],
  ["CASK_BACKUP=/backup every=5min", "would get another CASK_BACKUP."],
  ["CASK_BACKUP=/backup\nevery=5m", "the backup ignores it"],
  ["CASK_BACKUP_PASSWORD=two words", "would get another CASK_BACKUP_PASSWORD"],
  ["AWS_SECRET_ACCESS_KEY=a;b&c", "would get another AWS_SECRET_ACCESS_KEY"],
  ["NOTIFY_SOCKET=/unused", "Type=exec"],
  [
    `${ROOT}\nMINIO_BROWSER_REDIRECT_URL=https://example.test/minio/ui`,
    "MINIO_BROWSER_REDIRECT_URL has the path /minio/ui",
  ],
])("warns of %j", async (content, warning) => {
  expect(await check(content)).toContain(warning);
});

test("refuses a secret that would end at #", async () => {
  await expect(check("AWS_SECRET_ACCESS_KEY=abc#def")).rejects.toThrow("AWS_SECRET_ACCESS_KEY would end at #");
});

test("prints a refused URL without its secret", async () => {
  await expect(check("CASK_BACKUP=s3://key:se/c@ret@backups/cask")).rejects.toThrow('not "s3://***@backups/cask"');
});

test("refuses a new plain node on or in the drive of a server", async () => {
  await opened([drive]);
  await expect(check("", `start ${drive}`)).rejects.toThrow(`cask server ${drive}`);
  await expect(check(`CASK_DISK_BACKEND_ROOT=${drive}/node`)).rejects.toThrow(`cask server ${drive}`);
  expect(await check(`CASK_DISK_BACKEND_ROOT=${drive}/.cask`)).toContain("valid");
});

test("refuses a new plain node above the folder of another", async () => {
  mkdirSync(join(drive, "node0"));
  writeFileSync(join(drive, "node0/cask.json"), "{}");
  await expect(check("", `start ${drive}`)).rejects.toThrow("node0 is the data folder of a node");
});
