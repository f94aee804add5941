/** Follows "Configuration and credentials precedence" in the AWS CLI's user guide, with the real SDK. */
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { SourceConnection } from "../../../src/cli/import/source/connection.ts";
import { S3_TIMING, S3Connection } from "../../../src/dht/storage/s3/client.ts";
import { READ_FILES_EVERY_MS } from "../../../src/dht/storage/s3/credentials.ts";
import { S3Traffic } from "../../../src/dht/storage/s3/usage.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const ENDPOINT = "http://127.0.0.1:1";
const folders = new TemporaryFolders();
let folder: string;
let clock: ManualClock;

beforeEach(async () => {
  folder = await folders.make();
  clock = new ManualClock();
  jest.replaceProperty(process, "env", {
    AWS_EC2_METADATA_DISABLED: "true",
    AWS_SHARED_CREDENTIALS_FILE: join(folder, "credentials"),
    AWS_CONFIG_FILE: join(folder, "config"),
  });
});
afterEach(() => jest.restoreAllMocks());
afterAll(() => folders.removeAll());

function writeProfile(profile: string, keyId: string): void {
  writeFileSync(join(folder, "credentials"), `[${profile}]\naws_access_key_id=${keyId}\naws_secret_access_key=s\n`);
}

function connectToBucket() {
  const place = { bucket: "b", prefix: "", region: "r", endpoint: ENDPOINT, forcePathStyle: true };
  const connection = new S3Connection({
    place: { ...place, credentials: undefined },
    timing: S3_TIMING,
    traffic: new S3Traffic(),
    clock,
    random: new SeededRandom(1),
  });
  return connection.client.config;
}

describe.each([
  ["the backend and the backup", connectToBucket],
  ["an import", () => new SourceConnection(ENDPOINT, undefined, clock)],
])("for %s", (_user, connect) => {
  test("exported keys win over AWS_PROFILE, which applies without them", async () => {
    writeProfile("work", "of-work");
    process.env["AWS_PROFILE"] = "work";
    expect(await connect().credentials()).toMatchObject({ accessKeyId: "of-work" });
    Object.assign(process.env, { AWS_ACCESS_KEY_ID: "exported", AWS_SECRET_ACCESS_KEY: "s" });
    expect(await connect().credentials()).toMatchObject({ accessKeyId: "exported" });
  });

  test("a file of credentials is used once it appears, and again once it is renewed", async () => {
    const connection = connect();
    await expect(connection.credentials()).rejects.toThrow("Could not load credentials");
    for (const accessKeyId of ["first", "second"]) {
      writeProfile("default", accessKeyId);
      await clock.advance(READ_FILES_EVERY_MS);
      expect(await connection.credentials()).toMatchObject({ accessKeyId });
    }
  });

  test.each([
    ["missing", () => rmSync(join(folder, "credentials"))],
    ["empty", () => writeFileSync(join(folder, "credentials"), "")],
    ["half-written", () => writeFileSync(join(folder, "credentials"), "[default]\naws_access_key_id=second\n")],
  ])("the keys stay in use while their file is %s", async (_state, damage) => {
    writeProfile("default", "first");
    const connection = connect();
    await connection.credentials();
    damage();
    await clock.advance(READ_FILES_EVERY_MS);
    expect(await connection.credentials()).toMatchObject({ accessKeyId: "first" });
    writeProfile("default", "second");
    await clock.advance(READ_FILES_EVERY_MS);
    expect(await connection.credentials()).toMatchObject({ accessKeyId: "second" });
  });

  test("keys give way to another source of credentials in their profile", async () => {
    writeProfile("default", "first");
    const connection = connect();
    await connection.credentials();
    const script = join(folder, "script");
    writeFileSync(script, `echo '{"Version":1,"AccessKeyId":"made","SecretAccessKey":"s"}'`);
    writeFileSync(join(folder, "credentials"), `[default]\ncredential_process=/bin/sh ${script}\n`);
    await clock.advance(READ_FILES_EVERY_MS);
    expect(await connection.credentials()).toMatchObject({ accessKeyId: "made" });
  });

  test("credential_process runs only once while the files stay the same", async () => {
    const runs = join(folder, "runs");
    const script = join(folder, "script");
    writeFileSync(script, `echo run >>${runs}\necho '{"Version":1,"AccessKeyId":"made","SecretAccessKey":"s"}'`);
    writeFileSync(join(folder, "config"), `[default]\ncredential_process=/bin/sh ${script}\n`);
    const connection = connect();
    await connection.credentials();
    await clock.advance(READ_FILES_EVERY_MS);
    expect(await connection.credentials()).toMatchObject({ accessKeyId: "made" });
    expect(readFileSync(runs, "utf8")).toBe("run\n");
  });
});
