import { cpSync, globSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DAY_MS } from "../../../src/core/limits.ts";
import { allow, forEverybody } from "../../support/access/policies.ts";
import { backupStatusOf, clientOf, untilSaved } from "../../support/backup/offsite.ts";
import {
  commandIn,
  inShell,
  NO_METADATA_SERVICE,
  offeredIn,
  succeeding,
  untilNotice,
} from "../../support/backup/operator-shell.ts";
import { nightly } from "../../support/long-run.ts";
import { until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { CASK, ROOT, Server } from "../../support/takeover/server.ts";

jest.setTimeout(180_000);

/**
 * The commands that messages of the backup advise. The tests below run each where it is advised, and with the options that
 * messages name: --accept-loss, --every never, --endpoint, --points, --keys, --snapshot, --at, --replace and --expired.
 * `attack.slow.test.ts` runs --rollback-access.
 */
const ADVISED_COMMANDS = [
  "cask backup",
  "cask backup list",
  "cask backup list --points",
  "cask key remove",
  "cask lost",
  "cask restore",
  "cask restore TARGET sha1:…",
  // biome-ignore lint/suspicious/noTemplateCurlyInString: as the source has it
  "cask rm ${key}",
];
const MESSAGE_SOURCES = [
  "src/cli/backup/**/*.ts",
  "src/cli/commands/backup*.ts",
  "src/api/status/health/backup-notices.ts",
];
/** These strings in the sources only look like commands. */
const ENCRYPTION_PURPOSES = ["cask backup key", "cask backup names"];
const PASSWORD = { CASK_BACKUP_PASSWORD: "four words and a 5th" };
const CREDENTIALS = { AWS_ACCESS_KEY_ID: ROOT.name, AWS_SECRET_ACCESS_KEY: ROOT.secret, ...NO_METADATA_SERVICE };

const folders = new TemporaryFolders();
let folder: string;
let target: string;
beforeEach(async () => {
  folder = await folders.make();
  target = join(folder, "backup");
});
afterEach(() => Server.stopAll());
afterAll(() => folders.removeAll());

const startWithBackup = (drive: string, more = {}) =>
  Server.start(CASK, join(folder, drive), { CASK_BACKUP: `${target} every=1s`, ...more });

const statusOf = async (server: Server, line: string) => (await server.send(line)).status;

const untilNoProblem = (server: Server) =>
  until("the backup has no problem", async () => (await backupStatusOf(server)).error === null, 60_000);

/** Returns the name of the new snapshot. */
async function backUpOnce(server: Server): Promise<string> {
  const output = await succeeding(server, `cask backup ${target}`);
  return /^(\S+): saved /m.exec(output)?.[1] as string;
}

function loseReplicas(): void {
  for (const entry of readdirSync(join(folder, "data"), { recursive: true, withFileTypes: true })) {
    if (entry.isFile() && entry.parentPath.includes("/sha1")) rmSync(join(entry.parentPath, entry.name));
  }
}

test("messages advise no command that this file leaves out", () => {
  const advised = new Set<string>();
  for (const path of globSync(MESSAGE_SOURCES)) {
    const source = readFileSync(path, "utf8");
    for (const [, command] of source.matchAll(/"(cask [^"]*)"/g)) advised.add(command as string);
    for (const [, name] of source.matchAll(/this\.command\("(\w+)"\)/g)) advised.add(`cask ${name}`);
  }
  for (const purpose of ENCRYPTION_PURPOSES) advised.delete(purpose);
  expect([...advised].sort()).toEqual(ADVISED_COMMANDS);
});

test("the advice for a blob that only the backup bans lets the restore succeed", async () => {
  const file = join(folder, "leaked.txt");
  writeFileSync(file, "leaked");
  const store = async (server: Server) =>
    /sha1:\w{40}/.exec(await succeeding(server, `cask put --by-hash ${file}`))?.[0];
  const first = await Server.start(CASK, join(folder, "first"));
  const key = await store(first);
  await succeeding(first, `cask rm ${key}`);
  await backUpOnce(first);
  await first.stop();

  const second = await Server.start(CASK, join(folder, "second"));
  await store(second);
  const { code, output } = await inShell(second, `cask restore ${target}`);
  expect(code).toBe(1);
  await succeeding(second, commandIn(output, "cask rm"));
  await succeeding(second, `cask restore ${target}`);
  expect((await inShell(second, `cask get ${key} -`)).code).toBe(1);
});

test("the advice for an encrypted target sends no plaintext, and brings back a lost key file", async () => {
  const server = await startWithBackup("data", PASSWORD);
  await server.send("PUT /docs");
  await server.send("PUT /docs/a", "a");
  await untilSaved(server);
  expect((await inShell(server, "cask status")).output).toMatch(/saved until .*, encrypted$/m);

  const keyPath = join(target, "cask-key/key.json");
  rmSync(keyPath);
  await untilNotice(server, /key file .* is missing.*The log .* has a copy/);
  const logged = server.output.replaceAll('\\"', '"');
  writeFileSync(keyPath, /Its text was: (\{.*?\})/.exec(logged)?.[1] ?? "");
  await untilSaved(server);

  await server.stop();
  rmSync(target, { recursive: true });
  const restarted = await startWithBackup("data", PASSWORD);
  const notice = await untilNotice(restarted, /snapshots are gone/);
  expect(notice).toContain("needs the server's CASK_BACKUP_PASSWORD");
  symlinkSync(folder, join(folder, "link"));
  for (const command of [commandIn(notice, "cask backup"), `cask backup ${folder}/link/backup/`]) {
    expect(await inShell(restarted, command)).toEqual({ code: 1, output: expect.stringContaining("cluster encrypts") });
  }
  expect(readdirSync(folder)).not.toContain("backup");
  expect(await succeeding(restarted, `cask backup ${folder}/second`)).toContain("this one is not encrypted");
  await succeeding(restarted, commandIn(notice, "cask backup"), PASSWORD);
  await untilSaved(restarted);
});

test("the advice after a mass deletion and the loss of all disks brings back objects, but no access", async () => {
  const server = await startWithBackup("data");
  for (const bucket of ["docs", "exports"]) await server.send(`PUT /${bucket}`);
  await server.send("PUT /docs/contract", "a");
  await server.send("PUT /docs?policy=", forEverybody(allow("GetObject", "docs/*")));
  for (const name of "abc") await server.send(`PUT /exports/${name}`, name);
  await succeeding(server, "cask key add employee docs && cask key add former-employee docs");
  await untilSaved(server);
  await succeeding(server, `cask backup ${target}`);
  expect((await inShell(server, "cask status")).output).toMatch(
    /saved until .*, but only on the same device as the data, not encrypted$/m,
  );
  for (const name of "abc") await server.send(`DELETE /exports/${name}`);
  await untilSaved(server);
  await server.send("DELETE /docs?policy=");
  await succeeding(server, "cask key remove former-employee");
  await untilSaved(server);
  await server.stop("SIGKILL");

  const replacement = await startWithBackup("new");
  const notice = await untilNotice(replacement, /another cluster/);
  const restore = commandIn(notice, "cask restore");
  const question = (await inShell(replacement, restore)).output;
  const list = `${commandIn(question, "cask backup list")} ${target}`;
  // A round may fall between the deletions, which then belong to two restore points.
  const points = await succeeding(replacement, `${list} --points`);
  const removedCounts = [...points.matchAll(/(\d+) {2}--snapshot/g)].map(([, count]) => Number(count));
  expect(removedCounts.reduce((sum, count) => sum + count, 0)).toBe(3);
  expect(await succeeding(replacement, `${list} ${offeredIn(question)[1]}`)).toContain("exports/a");
  for (const options of offeredIn(question)) await succeeding(replacement, `${restore} ${options}`);
  expect(await statusOf(replacement, "GET /exports/a")).toBe(200);
  expect((await replacement.send("GET /docs/contract", "", {}, null)).status).toBe(403);
  expect((await succeeding(replacement, "cask key list")).match(/\S*employee/g)).toEqual(["employee"]);
  await succeeding(replacement, commandIn(notice, "cask backup"));
  await untilSaved(replacement);
});

nightly(test)(
  "the advice after a mass deletion, and after a rollback of the disks, brings back the objects",
  async () => {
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
  },
);

test("the advice of a restore gets what it has left out", async () => {
  const server = await Server.start(CASK, join(folder, "data"));
  const docs = clientOf(server).bucket("docs");
  await server.send("PUT /docs");
  await docs.put("edited", "saved");
  await succeeding(server, `cask key add removed docs && cask backup ${target}`);
  await docs.put("edited", "newer");
  await succeeding(server, "cask key remove removed && cask key add added docs");

  const restore = `cask restore ${target}`;
  const advice = await succeeding(server, restore);
  expect(advice).toContain("--replace replaces them");
  expect(advice).toContain("--keys restores it");
  const withKeys = await succeeding(server, `${restore} --keys --replace`);
  expect(withKeys).toContain("the access key removed returns");
  expect(await (await docs.get("edited"))?.text()).toBe("saved");
  await succeeding(server, `${commandIn(withKeys, "cask key remove")} added`);
  expect((await inShell(server, "cask status")).output).toMatch(/^last backup: .* ago, not encrypted$/m);
});

test("the advice about expired objects brings them back", async () => {
  const server = await Server.start(CASK, join(folder, "data"));
  const docs = clientOf(server).bucket("docs");
  await server.send("PUT /docs");
  await docs.put("old", "a");
  await succeeding(server, `cask backup ${target}`);
  const body = () => new Blob(['{"ttl": 1}'], { type: "application/json" });
  await clientOf(server).requests.json("/files/docs/", { method: "PUT", body });
  await until("the object has expired", async () => (await statusOf(server, "GET /docs/old")) === 404);

  expect(await succeeding(server, `cask restore ${target}`)).toContain("--expired restores them");
  expect(await succeeding(server, `cask restore ${target} --expired`)).toContain("restored 1,");
});

test("the advice about lost data brings it back, and that about a failing job ends its warning", async () => {
  const server = await Server.start(CASK, join(folder, "data"), { CASK_CACHE_BYTES: "0" });
  const large = (text: string) => text.repeat(2e6);
  await server.send("PUT /docs");
  await server.send("PUT /docs/a", large("a"));
  const blob = await clientOf(server).store(large("b"));
  await succeeding(server, `cask backup ${target}`);
  loseReplicas();

  const warning = (await inShell(server, `cask backup ${target}`)).output;
  expect((await inShell(server, commandIn(warning, "cask lost"))).output).toContain("docs/a");
  await succeeding(server, `${commandIn(warning, "cask restore")} ${target} ${blob.key}`);
  await succeeding(server, `${commandIn(warning, "cask restore")} ${target}`);
  await succeeding(server, "cask lost");
  expect(await statusOf(server, "GET /docs/a")).toBe(200);

  const job = `cask backup ${folder}/unmounted/backup`;
  await inShell(server, `${job} --every 1d`);
  await untilNotice(server, /run that once with --every never/);
  await inShell(server, `${job} --every never`);
  expect((await inShell(server, "cask status")).output).not.toContain("--every never");
});

nightly(test)(
  "the advice for an S3 target sends it no plaintext under any address, and replaces a lost cluster",
  async () => {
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
  },
);

nightly(test)("a copy of the disk that knows no snapshot gets the newer objects and access by the manual", async () => {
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

nightly(test)("the advice about held pruning lets it go on", async () => {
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

nightly(test)("the hints about skipped, partial and fuller snapshots bring back objects, but no access", async () => {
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
