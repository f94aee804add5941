import { hash } from "node:crypto";
import { PutObjectAclCommand, S3Client } from "@aws-sdk/client-s3";
import { changeName, changePath } from "../../../src/cli/backup/changes/change-file.ts";
import { requestMetadata } from "../../../src/cli/backup/cluster-lists.ts";
import { contentPath } from "../../../src/cli/backup/contents.ts";
import type { RestoreOptions } from "../../../src/cli/backup/restore.ts";
import { CurrentSettings } from "../../../src/cli/backup/restoring/current-settings.ts";
import { type BucketSettings, DEFAULTS } from "../../../src/model/buckets/settings.ts";
import { settingsOfPolicy } from "../../../src/model/iam/policy/bucket-policy.ts";
import { MemoryTarget } from "../../support/backup/memory-target.ts";
import { Calendar, DAY_MS, Site } from "../../support/backup/site.ts";

let site: Site;
let whilePublic: string;
let afterClosing: string;

async function isPublic(): Promise<boolean> {
  const settings = await CurrentSettings.read(requestMetadata(site.cask));
  return settings.get("docs").acl === "public-read";
}

async function aclsOfObjects(): Promise<Record<string, string | undefined>> {
  const acls: Record<string, string | undefined> = {};
  for await (const line of requestMetadata(site.cask)) {
    if (line.kind === "current") acls[line.file.name] = line.file.details.acl;
  }
  return acls;
}

async function publishObject(name: string): Promise<void> {
  const credentials = { accessKeyId: "boss", secretAccessKey: "secret-of-boss" };
  const s3 = new S3Client({ endpoint: site.s3Url, region: "us-east-1", forcePathStyle: true, credentials });
  await s3.send(new PutObjectAclCommand({ Bucket: "docs", Key: name, ACL: "public-read" }));
  s3.destroy();
}

const setAcl = (acl: "private" | "public-read") => setSettings({ acl });

async function setSettings(settings: Partial<BucketSettings>, bucket = "docs"): Promise<void> {
  const line = JSON.stringify({ bucket, settings: { ...DEFAULTS, ...settings } });
  await site.cask.requests.json("/backup/", { method: "POST", body: () => new Blob([`${line}\n`]) });
}

/**
 * A public bucket is emptied and closed, and then all disks are lost. `later`: objects that only the newest state has.
 */
async function loseCluster(later: readonly string[] = []): Promise<void> {
  const calendar = new Calendar();
  site = await new Site(new MemoryTarget(), calendar).renew();
  await site.put("docs/a");
  await setAcl("public-read");
  whilePublic = (await site.backUp()).snapshot;
  calendar.nowMs += DAY_MS;
  await site.delete("docs/a");
  await setAcl("private");
  for (const path of later) await site.put(path);
  afterClosing = (await site.backUp()).snapshot;
  await site.renew();
  site.notes.length = 0;
}

afterEach(() => site.stop());

test("a restore that skips the newest snapshot for being empty keeps its bucket closed", async () => {
  await loseCluster();
  expect(await site.restore()).toMatchObject({ snapshot: whilePublic, restored: 1 });
  expect(await isPublic()).toBe(false);
});

test.each<{ later: string[]; options: Partial<RestoreOptions> }>([
  { later: ["docs/b"], options: { rollbackAccess: true } },
  { later: [], options: { rollbackAccess: true, replace: true } },
])(
  "a state that the operator asks for as it was comes back so, and says what becomes public: %j",
  async ({ later, options }) => {
    await loseCluster(later);
    await site.restore({ ...options, snapshot: whilePublic, onPlanned: async () => undefined });
    expect(site.notes).toContain("the bucket docs would become public");
    await site.restore({ ...options, snapshot: whilePublic });
    expect(site.notes).toContain("the bucket docs becomes public");
    expect(await isPublic()).toBe(true);
  },
);

test.each([false, true])("after the newest state, an older one opens no bucket, with replace: %s", async (replace) => {
  await loseCluster();
  await site.restore({ snapshot: afterClosing });
  expect(await site.restore({ snapshot: whilePublic, replace })).toMatchObject({ restored: 1 });
  expect(await isPublic()).toBe(false);
  expect(site.notes.filter((note) => note.includes("--replace"))).toEqual([]);
});

test("a state that is named with replace opens no bucket in an empty cluster", async () => {
  await loseCluster(["docs/b"]);
  await site.restore({ snapshot: whilePublic, replace: true });
  expect(await isPublic()).toBe(false);
  expect(site.notes).toContainEqual(expect.stringMatching(/^docs is private, .*--rollback-access/));
});

test.each([{ paths: [] }, { paths: ["other/b"] }])(
  "an older state opens no bucket on a new cluster with the objects $paths",
  async ({ paths }) => {
    await loseCluster(["docs/b"]);
    for (const path of paths) await site.put(path);
    await site.restore({ snapshot: whilePublic });
    expect(await isPublic()).toBe(false);
    expect(site.notes).toContainEqual(expect.stringMatching(/^docs is private, .*--rollback-access/));
  },
);

test("one object that was restored into an empty cluster does not lift the limit for the rest of its state", async () => {
  await loseCluster(["docs/b"]);
  await site.restore({ snapshot: whilePublic, replace: true, place: "docs/a", exact: true });
  await site.restore({ snapshot: afterClosing });
  await site.restore({ snapshot: whilePublic, replace: true });
  expect(await isPublic()).toBe(false);
});

test("a recovered cluster that has made a backup is still limited by the lost one's last state", async () => {
  await loseCluster(["docs/b"]);
  await site.restore({ snapshot: afterClosing });
  await site.backUp();
  await site.restore({ snapshot: whilePublic, replace: true });
  expect(await isPublic()).toBe(false);
});

test("a state is limited by a successor that lacked many objects, once that loss is accepted", async () => {
  const calendar = new Calendar();
  site = await new Site(new MemoryTarget(), calendar).renew();
  await site.put("docs/a");
  await setAcl("public-read");
  const beforeAttack = (await site.backUp()).snapshot;
  calendar.nowMs += DAY_MS;
  for (const name of "bcd") await site.put(`docs/ransom-${name}`);
  await site.backUp();
  await site.renew();
  await site.restore({ snapshot: beforeAttack, rollbackAccess: true });
  await setAcl("private");
  calendar.nowMs += DAY_MS;
  await site.backUp(null, { acceptsLoss: true });

  await site.renew();
  await site.restore({ snapshot: beforeAttack });
  expect(await isPublic()).toBe(false);
});

test("objects that a lower max_bytes would evict are left out, and the setting is named", async () => {
  const calendar = new Calendar();
  site = await new Site(new MemoryTarget(), calendar).renew();
  for (const name of "abcd") await site.put(`docs/${name}`, "0123456789");
  const beforeLimit = (await site.backUp()).snapshot;
  calendar.nowMs += DAY_MS;
  for (const name of "abc") await site.delete(`docs/${name}`);
  await setSettings({ maxBytes: 25 });
  const afterLimit = (await site.backUp()).snapshot;
  await site.renew();

  await site.restore({ snapshot: afterLimit });
  expect(site.notes).toContainEqual(expect.stringContaining("docs gets its saved max_bytes 25"));
  expect(await site.restore({ snapshot: beforeLimit })).toMatchObject({ restored: 1, unchanged: 1, problems: 2 });
  expect(site.notes).toContainEqual(expect.stringContaining("raise or remove max_bytes"));
  await setSettings({ maxBytes: null });
  expect(await site.restore({ snapshot: beforeLimit })).toMatchObject({ restored: 2, problems: 0 });
});

test("says which version readers get if the latest one is damaged in the backup", async () => {
  const target = new MemoryTarget();
  const calendar = new Calendar();
  site = await new Site(target, calendar).renew();
  await setSettings({ versioning: "Enabled" });
  await site.put("docs/a", "older");
  const olderTime = new Date(calendar.nowMs).toISOString();
  calendar.nowMs += DAY_MS;
  await site.put("docs/a", "latest");
  await site.backUp();
  target.files.delete(contentPath(hash("sha256", "latest")));
  await site.renew();

  for (const restored of [1, 0]) {
    site.notes.length = 0;
    expect(await site.restore()).toMatchObject({ restored, problems: 1 });
    expect(site.notes).toContainEqual(expect.stringContaining(`readers get the older version of ${olderTime}`));
  }
  expect(await site.files()).toEqual({ "docs/a": "older" });
});

test("an expired object that has come back as a new one is not replaced by a repetition", async () => {
  const calendar = new Calendar();
  site = await new Site(new MemoryTarget(), calendar).renew();
  await setSettings({ ttlSeconds: 3_600 });
  await site.put("docs/a");
  await site.backUp();
  calendar.nowMs += DAY_MS;
  expect(await site.restore({ expired: true, replace: true })).toMatchObject({ restored: 1 });
  calendar.nowMs += 1_000;
  expect(await site.restore({ expired: true, replace: true })).toMatchObject({ restored: 0, unchanged: 1 });
});

test("a state is limited by the cluster that was restored from it and then lost too", async () => {
  const target = new MemoryTarget();
  const calendar = new Calendar();
  site = await new Site(target, calendar).renew();
  await site.put("docs/a");
  await setAcl("public-read");
  const ofFirstCluster = (await site.backUp()).snapshot;
  await site.renew();
  await site.restore();
  await setAcl("private");
  calendar.nowMs += DAY_MS;
  const ofSecondCluster = (await site.backUp()).snapshot;
  await site.renew();

  await site.restore({ snapshot: ofSecondCluster });
  await site.restore({ snapshot: ofFirstCluster, replace: true });
  expect(await isPublic()).toBe(false);
});

test("a restore that skips an emptied state says how to get its access keys", async () => {
  await loseCluster();
  await site.restore();
  expect(site.notes).toContainEqual(expect.stringContaining(`also restore with --keys --snapshot ${afterClosing}`));
});

test("a rollback to a time at which the cluster had no objects takes the access of that time", async () => {
  await loseCluster();
  const result = await site.restore({ atMs: site.machineClock.wallMs() + DAY_MS, rollbackAccess: true });
  expect(result).toMatchObject({ snapshot: afterClosing });
  expect(await isPublic()).toBe(false);
});

test("change files without their snapshot count as a later state that can't be read", async () => {
  const target = new MemoryTarget();
  site = await new Site(target, new Calendar()).renew();
  await site.put("docs/a");
  await setAcl("public-read");
  const { snapshot } = await site.backUp();
  const missing = snapshot.replace("2027", "2028");
  const name = changeName(site.machineClock.wallMs() + DAY_MS, "0a");
  target.files.set(changePath({ snapshot: missing, name }), Buffer.from("changes"));
  await site.renew();

  expect(await site.restore()).toMatchObject({ restored: 1, problems: 1 });
  expect(site.notes).toContainEqual(expect.stringContaining(`the snapshot ${missing} is missing`));
  expect(await isPublic()).toBe(false);
});

/** Returns a policy of more than half the allowed size, so that two of them can't be combined. */
function largeDenial(prefixes: readonly string[]): Partial<BucketSettings> {
  const fillers = Array.from({ length: 30 }, (_, i) => `${prefixes[0]}-${i}-${"x".repeat(400)}`);
  const Resource = [...prefixes, ...fillers].map((prefix) => `arn:aws:s3:::docs/${prefix}*`);
  const Statement = [{ Effect: "Deny", Principal: "*", Action: "s3:GetObject", Resource }];
  return settingsOfPolicy(JSON.stringify({ Version: "2012-10-17", Statement }), "docs");
}

test("objects keep the restrictions of the later state if the two bucket policies can't be combined", async () => {
  const calendar = new Calendar();
  site = await new Site(new MemoryTarget(), calendar).renew();
  for (const name of ["denied-later", "blocked-later"]) {
    await site.put(`docs/${name}`);
    await publishObject(name);
  }
  await setSettings(largeDenial(["other"]));
  const earlier = (await site.backUp()).snapshot;
  calendar.nowMs += DAY_MS;
  await setSettings({ ...largeDenial(["denied-later"]), ownership: "BucketOwnerEnforced" });
  await site.backUp();
  await site.renew();

  expect(await site.restore({ snapshot: earlier })).toMatchObject({ restored: 1, problems: 2 });
  expect(await aclsOfObjects()).toEqual({ "blocked-later": "private" });
});

test("a rollback closes an object that was replaced by a public one, which may hold the same data", async () => {
  const calendar = new Calendar();
  site = await new Site(new MemoryTarget(), calendar).renew();
  await site.put("docs/a", "secret");
  const { snapshot } = await site.backUp();
  calendar.nowMs += DAY_MS;
  await site.put("docs/a", "the secret in another form");
  await publishObject("a");

  await site.restore({ snapshot, rollbackAccess: true });
  expect(await aclsOfObjects()).toEqual({ a: undefined });
});

test("the rollback of a prefix closes an overwritten object in a bucket that stays public", async () => {
  const calendar = new Calendar();
  site = await new Site(new MemoryTarget(), calendar).renew();
  await site.put("docs/hr/a", "secret");
  const { snapshot } = await site.backUp();
  calendar.nowMs += DAY_MS;
  await setAcl("public-read");
  await site.put("docs/hr/a", "secret");

  await site.restore({ snapshot, place: "docs/hr/", rollbackAccess: true });
  expect(await aclsOfObjects()).toEqual({ "hr/a": "private" });
});

test("a rollback closes the public objects and buckets that the state lacks, within the place that it covers", async () => {
  site = await new Site(new MemoryTarget(), new Calendar()).renew();
  await site.put("docs/hr/logo");
  await publishObject("hr/logo");
  const { snapshot } = await site.backUp();
  for (const name of ["copy", "hr/copy"]) {
    await site.put(`docs/${name}`);
    await publishObject(name);
  }
  await setSettings({ acl: "public-read" }, "loot");
  const isLootPublic = async () =>
    (await CurrentSettings.read(requestMetadata(site.cask))).get("loot").acl !== "private";

  await site.restore({ snapshot, rollbackAccess: true, onPlanned: async () => undefined });
  await site.restore({ snapshot, rollbackAccess: true, place: "docs/hr/" });
  expect(await aclsOfObjects()).toEqual({ copy: "public-read", "hr/copy": "private", "hr/logo": "public-read" });
  expect(await isLootPublic()).toBe(true);

  await site.restore({ snapshot, rollbackAccess: true });
  expect(await aclsOfObjects()).toEqual({ copy: "private", "hr/copy": "private", "hr/logo": "public-read" });
  expect(await isLootPublic()).toBe(false);
  expect(site.notes).toContain("docs: public objects that are not in the snapshot, such as copy, become private");
});
