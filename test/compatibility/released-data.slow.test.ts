/** Whatever a release stored opens whole. `test/fixtures/write-release-data.ts` wrote the fixtures. Needs a build. */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import {
  BACKUP_PASSWORD,
  BLOB_STORED_AGAIN,
  COLLECTED_BLOB,
  getBlob,
  observe,
  STANDALONE_BLOB,
  startImportSource,
} from "../support/compatibility/released-data.ts";
import {
  dataOf,
  folders,
  testContinuedBackup,
  unpacked,
  useReleasedData,
} from "../support/compatibility/released-fixtures.ts";
import { RELEASES } from "../support/compatibility/releases.ts";
import { importFully } from "../support/import/command.ts";
import { CASK, Server } from "../support/takeover/server.ts";

useReleasedData();

function readState(drive: string, file: string): string {
  return readFileSync(join(drive, ".cask", file), "utf8");
}

function identityOf(drive: string) {
  const { node, layout } = JSON.parse(readState(drive, "layout.json"));
  return { node, cluster: layout.cluster, machine: layout.machine };
}

test("the drive of 0.5.0 has each format that this release introduced", async () => {
  const drive = await unpacked(dataOf("0.5.0").drive);
  const database = new DatabaseSync(join(drive, ".cask/files.sqlite"));
  const pragma = database.prepare("PRAGMA user_version").get();
  database.close();
  expect(pragma).toEqual({ user_version: 4 });
  expect(JSON.parse(readState(drive, "layout.json"))).toMatchObject({ format: 1 });
  expect(JSON.parse(readState(drive, "takeover.json"))).toMatchObject({ format: 1, state: "done" });
  expect(readState(drive, "cluster-secret")).toMatch(/^encrypted 1\n/);
});

test("the drive of 0.9.0 keeps its private heir, its deleted bucket and the progress of its scrub", async () => {
  const { drive: packed, env } = dataOf("0.9.0");
  const drive = await unpacked(packed);
  const scrub = JSON.parse(readState(drive, "scrub.json"));
  expect(scrub).toMatchObject({ passes: 1, rest: expect.anything() });
  // A scrub that ignored the file would soon have one pass too.
  const passes = 1_000;
  writeFileSync(join(drive, ".cask/scrub.json"), JSON.stringify({ ...scrub, passes }));
  // The fixture ages, and its deleted object must still be there.
  const server = await Server.start(CASK, drive, { ...env, CASK_FILES_KEEP: "36500d" });
  const anonymously = async (path: string) => (await server.send(`GET ${path}`, "", {}, null)).status;
  for (const body of ["first", "second"]) {
    expect({ heir: await anonymously("/site/public/heir"), other: await anonymously("/site/public/a") }).toEqual({
      heir: 403,
      other: 200,
    });
    for (const name of ["heir", "a"]) await server.send(`PUT /site/public/${name}`, body);
  }

  expect((await server.send("HEAD /former")).status).toBe(404);
  await server.cask("undelete", "former/secret");
  expect((await server.send("GET /former?policy")).body).toContain('"Deny"');
  await server.stop();
  expect(JSON.parse(readState(drive, "scrub.json")).passes).toBeGreaterThanOrEqual(passes);
});

describe("after a clean-up by 0.11.0, the collected blob is absent but not lost, and the others are served", () => {
  const { drive, backup, env } = dataOf("0.11.0");

  async function expectCleanedUp(server: Server): Promise<void> {
    expect((await getBlob(server, COLLECTED_BLOB)).status).toBe(404);
    for (const content of [STANDALONE_BLOB, BLOB_STORED_AGAIN]) {
      expect(await (await getBlob(server, content)).text()).toBe(content);
    }
    expect((await server.cask("lost")).stdout).not.toContain("sha1:");
  }

  test("on its drive, also when the backup continues", async () => {
    const server = await Server.start(CASK, await unpacked(drive), env);
    await expectCleanedUp(server);
    await server.cask("backup", await unpacked(backup));
    await expectCleanedUp(server);
  });

  test("on a server that is restored from its backup", async () => {
    const server = await Server.start(CASK, await folders.make(), env);
    await server.cask("restore", await unpacked(backup), "--keys");
    await expectCleanedUp(server);
  });
});

testContinuedBackup("encrypted");

describe.each(RELEASES)("release %s", (release) => {
  const data = dataOf(release);

  test("its drive opens as the same node, with all versions, settings and access keys, and accepts writes", async () => {
    const drive = await unpacked(data.drive);
    const identity = identityOf(drive);
    const server = await Server.start(CASK, drive, data.env);
    expect(await observe(server)).toMatchObject(data.observed);
    expect((await server.send("PUT /history/doc", "after the upgrade")).status).toBe(200);
    expect((await server.send("GET /history/doc")).body).toBe("after the upgrade");
    await server.stop();
    expect(identityOf(drive)).toEqual(identity);
    expect(server.output).not.toMatch(/"level":"(error|fatal)"/i);
  });

  test("its backup restores all versions, settings and access keys to an empty server", async () => {
    const server = await Server.start(CASK, await folders.make(), data.env);
    await server.cask("restore", await unpacked(data.backup), "--keys");
    expect(await observe(server)).toMatchObject(data.observed);
  });
});

test.each(RELEASES.filter((release) => release !== "0.5.0"))(
  "the continuous backup of %s restores what only its change files have",
  async (release) => {
    const { env, continuousBackup, observed } = dataOf(release);
    const server = await Server.start(CASK, await folders.make(), env);
    // A change replaces the largest object of the tiny snapshot, so a restore asks which state is wanted.
    await server.cask("restore", await unpacked(continuousBackup!), "--keys", "--at", "now");
    expect(await observe(server)).toMatchObject(observed);
  },
);

describe.each(RELEASES.filter((release) => dataOf(release).encryptedBackup))("release %s", (release) => {
  const { env, drive, encryptedBackup } = dataOf(release);

  test("its encrypted backup restores everything, but only with its password", async () => {
    const server = await Server.start(CASK, await folders.make(), env);
    const target = await unpacked(encryptedBackup!.target);
    await expect(server.cask("restore", target, "--keys")).rejects.toThrow("is encrypted");
    Object.assign(server.cliVariables, { CASK_BACKUP_PASSWORD: BACKUP_PASSWORD });
    await server.cask("restore", target, "--keys");
    expect(await observe(server)).toMatchObject(encryptedBackup!.observed);
  });

  test("an import that it has begun continues, and copies only what is new", async () => {
    const server = await Server.start(CASK, await unpacked(drive), env);
    const { provider, bucket } = await startImportSource();
    try {
      bucket.objects.set("changed", { body: "second" }).delete("deleted");
      const { totals } = await importFully(provider, server, "--delete");
      expect(totals).toMatchObject({ listed: 2, copied: 1 });
    } finally {
      provider.close();
    }
    expect((await server.send("GET /imported/changed")).body).toBe("second");
    expect((await server.send("GET /imported/deleted")).status).toBe(404);
  });
});
