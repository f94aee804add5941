import { chmodSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { readRecord } from "../../../src/server/launch/layout/record.ts";
import { EXIT, exitCodeOfRefusal } from "../../../src/server/node/exit-codes.ts";
import { opened } from "../../support/machines/opened.ts";

let top: string;
let drive: string;
beforeEach(() => {
  top = mkdtempSync(join(tmpdir(), "cask-"));
  drive = join(top, "drive");
  mkdirSync(drive);
});
afterEach(() => rmSync(top, { recursive: true }));

const outcomeOf = (env = {}) => opened([drive], env).then(() => "starts", exitCodeOfRefusal);

test("a service manager may try again while the disk of the state folder is not mounted", async () => {
  const env = { CASK_STATE_DIR: join(top, "state") };
  await opened([drive], env);
  renameSync(env.CASK_STATE_DIR, join(top, "away"));
  expect(await outcomeOf(env)).toBe(EXIT.failed);
  renameSync(join(top, "away"), env.CASK_STATE_DIR);
  expect(await outcomeOf(env)).toBe("starts");
});

test.each(["MINIO_KMS_SECRET_KEY_FILE", "CASK_ENCRYPTION_KEYS_FILE", "CASK_CLUSTER_SECRET_FILE", "CASK_SSL_CA"])(
  "a missing %s is final only if its folder has other files",
  async (name) => {
    const env = { [name]: join(top, "secrets", "file") };
    expect(await outcomeOf(env)).toBe(EXIT.failed);
    mkdirSync(join(top, "secrets"));
    expect(await outcomeOf(env)).toBe(EXIT.failed);
    writeFileSync(join(top, "secrets", "other"), "");
    expect(await outcomeOf(env)).toBe(EXIT.badConfig);
  },
);

test("an invalid setting is final, and so is the data of a plain node", async () => {
  expect(await outcomeOf({ CASK_FILES_KEEP: "long" })).toBe(EXIT.badConfig);
  writeFileSync(join(drive, "cask.json"), "{}");
  expect(await outcomeOf()).toBe(EXIT.badConfig);
});

test("new data folders are closed to other users, and existing ones keep their mode", async () => {
  const env = { CASK_STATE_DIR: join(top, "state"), CASK_DISK_BACKEND_ROOT: join(top, "blobs") };
  const modeOf = (folder: string) => statSync(folder).mode & 0o777;
  await opened([drive], env);
  for (const folder of Object.values(env)) {
    expect(modeOf(folder)).toBe(modeOf(drive) & 0o770);
    chmodSync(folder, 0o755);
  }
  await opened([drive], env);
  expect(Object.values(env).map(modeOf)).toEqual([0o755, 0o755]);
});

test("blobs that stay on the drive beside a state folder elsewhere are closed to other users too", async () => {
  await opened([drive], { CASK_STATE_DIR: join(top, "state") });
  expect(statSync(join(drive, ".cask")).mode & 0o007).toBe(0);
});

test("a layout record is intact for a release that drops the bind depth", async () => {
  await opened([drive]);
  const file = join(drive, ".cask", "layout.json");
  const record = JSON.parse(readFileSync(file, "utf8"), (name, value) => (name === "bindDepth" ? undefined : value));
  writeFileSync(file, JSON.stringify(record));
  expect(await readRecord(join(drive, ".cask"))).toMatchObject({ node: record.node });
});
