import { cpSync, globSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { DAY_MS } from "../../../src/core/limits.ts";
import { allow, forEverybody } from "../../support/access/policies.ts";
import {
  backUpOnce,
  folder,
  loseReplicas,
  PASSWORD,
  startWithBackup,
  statusOf,
  target,
  useBackupFolder,
} from "../../support/backup/advice-site.ts";
import { backupStatusOf, clientOf, untilSaved } from "../../support/backup/offsite.ts";
import {
  commandIn,
  inShell,
  NO_METADATA_SERVICE,
  offeredIn,
  succeeding,
  untilNotice,
} from "../../support/backup/operator-shell.ts";
import { until } from "../../support/processes/processes.ts";
import { CASK, ROOT, Server } from "../../support/takeover/server.ts";

jest.setTimeout(180_000);

const CREDENTIALS = { AWS_ACCESS_KEY_ID: ROOT.name, AWS_SECRET_ACCESS_KEY: ROOT.secret, ...NO_METADATA_SERVICE };

useBackupFolder();

const untilNoProblem = (server: Server) =>
  until("the backup has no problem", async () => (await backupStatusOf(server)).error === null, 60_000);

test("the advice after a mass deletion, and after a rollback of the disks, brings back the objects", async () => {
  const first = await startWithBackup("data");
  await first.send("PUT /docs");
  for (const name of "abc") await first.send(`PUT /docs/${name}`, name);
  await untilSaved(first);
  await succeeding(first, `cask backup ${target}`);
  for (const name of "ab") await first.send(`DELETE /docs/${name}`);
  expect(await succeeding(first, `cask backup ${target}`)).toContain('If they were lost, run "cask restore"');
  const loss = await untilNotice(first, /continuous backup .* lacks many objects/);
  const restore = commandIn(loss, "cask restore");
  for (const options of offeredIn((await inShell(first, restore)).output)) {
    await succeeding(first, `${restore} ${options}`);
  }
  expect(await statusOf(first, "GET /docs/a")).toBe(200);
  await succeeding(first, commandIn(loss, "cask backup"));
  await untilNoProblem(first);

  await first.stop();
  cpSync(join(folder, "data"), join(folder, "copy"), { recursive: true });
  const second = await startWithBackup("data");
  await second.send("PUT /docs/later", "later");
  await untilSaved(second);
  await second.stop();
  const rolledBack = await startWithBackup("copy");
  const rollback = await untilNotice(rolledBack, /put back from a copy/);
  await succeeding(rolledBack, `cask restore ${target} ${/--snapshot \S+ --at \S+Z/.exec(rollback)?.[0]}`);
  expect(await statusOf(rolledBack, "GET /docs/later")).toBe(200);
  await succeeding(rolledBack, commandIn(rollback, "cask backup"));
  await untilNoProblem(rolledBack);
});

test("the advice for an S3 target sends it no plaintext under any address, and replaces a lost cluster", async () => {
  const [offsite, elsewhere] = await Promise.all([
    Server.start(CASK, join(folder, "offsite")),
    Server.start(CASK, join(folder, "elsewhere")),
  ]);
  for (const each of [offsite, elsewhere]) await each.send("PUT /backups");
  const awsVariables = { ...CREDENTIALS, AWS_ENDPOINT_URL: offsite.url };
  const settings = { ...awsVariables, ...PASSWORD, CASK_BACKUP: "s3://backups/cask every=1s" };
  const server = await Server.start(CASK, join(folder, "data"), settings);
  await server.send("PUT /docs");
  await server.send("PUT /docs/a", "a");
  await untilSaved(server);

  const toAlias = `cask backup s3://backups/cask/ --endpoint ${offsite.url.replace("127.0.0.1", "localhost")}/`;
  const toElsewhere = `AWS_ENDPOINT_URL=${elsewhere.url} cask backup s3://backups/cask`;
  expect(await inShell(server, toAlias, CREDENTIALS)).toEqual({
    code: 1,
    output: expect.stringContaining("is encrypted: give its password"),
  });
  expect(await succeeding(server, toElsewhere, CREDENTIALS)).toContain("this one is not encrypted");

  const storedObjects = async () => (await offsite.s3.listObjectsV2({ Bucket: "backups" })).Contents ?? [];
  await server.stop();
  for (const { Key } of await storedObjects()) await offsite.s3.deleteObject({ Bucket: "backups", Key });
  const restarted = await Server.start(CASK, join(folder, "data"), settings);
  const gone = await untilNotice(restarted, /snapshots are gone/);
  expect(gone).toContain("needs the server's CASK_BACKUP_PASSWORD and AWS_ variables");
  const backup = commandIn(gone, "cask backup");
  expect(await inShell(restarted, backup)).toEqual({ code: 1, output: expect.stringContaining("AWS_ACCESS_KEY_ID") });
  for (const command of [backup, toAlias]) {
    const end = await inShell(restarted, command, awsVariables);
    expect(end).toEqual({ code: 1, output: expect.stringContaining("cluster encrypts") });
  }
  expect(await storedObjects()).toEqual([]);
  await succeeding(restarted, backup, { ...awsVariables, ...PASSWORD });
  await untilSaved(restarted);
  await restarted.stop("SIGKILL");

  const variables = { ...CREDENTIALS, ...PASSWORD };
  const withEndpoint = { ...variables, CASK_BACKUP: `s3://backups/cask endpoint=${offsite.url} every=1s` };
  const replacement = await Server.start(CASK, join(folder, "new"), withEndpoint);
  const notice = await untilNotice(replacement, /another cluster/);
  await succeeding(replacement, commandIn(notice, "cask restore"), variables);
  expect(await statusOf(replacement, "GET /docs/a")).toBe(200);
  await succeeding(replacement, commandIn(notice, "cask backup"), variables);
  await untilSaved(replacement);
});

test("a copy of the disk that knows no snapshot gets the newer objects and access by the manual", async () => {
  const original = await startWithBackup("data");
  await original.send("PUT /docs");
  await original.send("PUT /docs?policy=", forEverybody(allow("GetObject", "docs/*")));
  await original.cask("key", "add", "leaked", "docs");
  await untilSaved(original);
  await original.stop();
  cpSync(join(folder, "data"), join(folder, "copy"), { recursive: true });
  // A new database is the quickest way to a history that the copy does not share.
  for (const path of globSync(join(folder, "data/.cask/files.sqlite*"))) rmSync(path);
  rmSync(target, { recursive: true });
  const later = await Server.start(CASK, join(folder, "data"));
  await later.send("PUT /docs");
  await later.send("PUT /docs/newer", "newer");
  await backUpOnce(later);
  await later.stop();

  const copy = await startWithBackup("copy");
  await untilNotice(copy, /are an old copy, first see "If the backup is newer than the cluster"/);
  await succeeding(copy, `cask restore ${target} --rollback-access`);
  expect(await statusOf(copy, "GET /docs/newer")).toBe(200);
  expect((await copy.send("GET /docs/newer", "", {}, null)).status).toBe(403);
  expect(await succeeding(copy, "cask key list")).not.toContain("leaked");
  await succeeding(copy, `cask backup ${target} --accept-loss`);
  await untilNoProblem(copy);
  await untilSaved(copy);
});

test("the advice about held pruning lets it go on", async () => {
  // Snapshots can be pruned after two days, and the warning comes two days after that.
  const fiveDaysAgo = `const now = Date.now; Date.now = () => now() - ${5 * DAY_MS};`;
  const NODE_OPTIONS = `--import=data:text/javascript,${encodeURIComponent(fiveDaysAgo)}`;
  // That server refuses today's signatures, which `Server.start` and `send` need.
  const earlier = await Server.launch(CASK, join(folder, "data"), { NODE_OPTIONS });
  const docs = clientOf(earlier).bucket("docs");
  await until("the server takes writes", () => docs.put("a", "a").then(Boolean, () => false), 60_000);
  for (const name of "bc") await docs.put(name, name);
  const beforeLoss = await backUpOnce(earlier);
  for (const name of "ab") await docs.delete(name);
  await backUpOnce(earlier);
  for (const name of "ab") await docs.put(name, name);
  await earlier.stop();

  const server = await startWithBackup("data");
  const notice = await untilNotice(server, /pruning has not succeeded.*all states up to .* stay/);
  const job = `cask backup ${target} --keep 1d`;
  expect(await succeeding(server, job)).toContain('stay until you run "cask backup" with --accept-loss');
  expect(readdirSync(join(target, "snapshots")).join()).toContain(beforeLoss);
  await succeeding(server, commandIn(notice, "cask backup"));
  await untilNoProblem(server);
  expect(await succeeding(server, job)).not.toContain("--accept-loss");
  expect(readdirSync(join(target, "snapshots")).join()).not.toContain(beforeLoss);
});

test("the hints about skipped, partial and fuller snapshots bring back objects, but no access", async () => {
  const first = await startWithBackup("data");
  await first.send("PUT /docs");
  await first.send("PUT /docs?policy=", forEverybody(allow("GetObject", "docs/*")));
  for (const name of "abcdef") await first.send(`PUT /docs/${name}`, name);
  await untilSaved(first);
  const fullest = await backUpOnce(first);
  await untilSaved(first);
  await first.send("PUT /docs/only-in-changes", "later");
  await untilSaved(first);
  await first.stop();

  const withoutBackup = await Server.start(CASK, join(folder, "data"), { CASK_CACHE_BYTES: "0" });
  for (const path of ["/docs/a", "/docs/only-in-changes", "/docs?policy="]) await withoutBackup.send(`DELETE ${path}`);
  await withoutBackup.send("PUT /docs/unreadable", "u".repeat(2e6));
  loseReplicas();
  expect((await inShell(withoutBackup, `cask backup ${target}`)).output).toContain("NOT saved");
  await withoutBackup.stop();

  const replacement = await Server.start(CASK, join(folder, "new"));
  const empty = await backUpOnce(replacement);
  const restore = `cask restore ${target}`;
  const hints = await succeeding(replacement, restore);
  expect(await statusOf(replacement, "GET /docs/b")).toBe(200);
  expect(await statusOf(replacement, "GET /docs/a")).toBe(404);

  expect(hints).toContain("skipped later snapshots without objects; --snapshot names one");
  expect(await succeeding(replacement, `${restore} --snapshot ${empty}`)).toContain(`${empty}: restored 0,`);

  await succeeding(replacement, `${restore} ${/to restore them, add (--snapshot \S+)/.exec(hints)?.[1]}`);
  expect(await statusOf(replacement, "GET /docs/a")).toBe(200);
  expect(await statusOf(replacement, "GET /docs/only-in-changes")).toBe(404);

  expect(hints).toContain("restore an earlier --snapshot too, with --at now for its changes");
  await succeeding(replacement, `${restore} --snapshot ${fullest} --at now`);
  expect(await statusOf(replacement, "GET /docs/only-in-changes")).toBe(200);
  expect((await replacement.send("GET /docs/a", "", {}, null)).status).toBe(403);
});
