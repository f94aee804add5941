import { globSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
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
import { clientOf, untilSaved } from "../../support/backup/offsite.ts";
import { commandIn, inShell, offeredIn, succeeding, untilNotice } from "../../support/backup/operator-shell.ts";
import { until } from "../../support/processes/processes.ts";
import { CASK, Server } from "../../support/takeover/server.ts";

jest.setTimeout(180_000);

/**
 * The commands that messages of the backup advise. This file and its nightly one run each where it is advised, and with the
 * options that messages name: --accept-loss, --every never, --endpoint, --points, --keys, --snapshot, --at, --replace and --expired.
 * `attack.slow.test.ts` runs --rollback-access, and `trial.slow.test.ts` the backup that ends a hold.
 */
const ADVISED_COMMANDS = [
  "cask backup",
  "cask backup TARGET",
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
/** The servers have a master key. */
const WITH_BLOBS = { CASK_ENCRYPT_ALL: "false" };

useBackupFolder();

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
  const first = await Server.start(CASK, join(folder, "first"), WITH_BLOBS);
  const key = await store(first);
  await succeeding(first, `cask rm ${key}`);
  await backUpOnce(first);
  await first.stop();

  const second = await Server.start(CASK, join(folder, "second"), WITH_BLOBS);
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
  expect(advice).toContain("the access key removed, because it was removed later; --rollback-access restores it");
  const withKeys = await succeeding(server, `${restore} --keys --replace`);
  expect(await succeeding(server, "cask key list")).not.toContain("removed");
  expect(await (await docs.get("edited"))?.text()).toBe("saved");
  await succeeding(server, `${commandIn(withKeys, "cask key remove")} added`);
  await succeeding(server, `${restore} --rollback-access`);
  expect(await succeeding(server, "cask key list")).toContain("removed");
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
  const server = await Server.start(CASK, join(folder, "data"), { ...WITH_BLOBS, CASK_CACHE_BYTES: "0" });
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
