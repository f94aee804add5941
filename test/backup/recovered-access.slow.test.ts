import { requestMetadata } from "../../src/backup/cluster-lists.ts";
import type { RestoreOptions } from "../../src/backup/restore.ts";
import { CurrentSettings } from "../../src/backup/restoring/current-settings.ts";
import { DEFAULTS } from "../../src/buckets/settings.ts";
import { MemoryTarget } from "../support/backup/memory-target.ts";
import { Calendar, DAY_MS, Site } from "../support/backup/site.ts";

let site: Site;
let whilePublic: string;
let afterClosing: string;

async function isPublic(): Promise<boolean> {
  const settings = await CurrentSettings.read(requestMetadata(site.cask));
  return settings.get("docs").acl === "public-read";
}

async function setAcl(acl: "private" | "public-read"): Promise<void> {
  const line = JSON.stringify({ bucket: "docs", settings: { ...DEFAULTS, acl } });
  await site.cask.requests.json("/backup/", { method: "POST", body: () => new Blob([`${line}\n`]) });
}

/** A public bucket is emptied and closed, and then all disks are lost. `later`: objects that only the newest state has. */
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
  { later: ["docs/b"], options: {} },
  { later: [], options: { replace: true } },
])(
  "a state that the operator names for an empty cluster comes back as it was, and says what becomes public: %j",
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
  await loseCluster(replace ? ["docs/b"] : []); // an empty cluster would give `replace` its other meaning
  await site.restore({ snapshot: afterClosing });
  expect(await site.restore({ snapshot: whilePublic, replace })).toMatchObject({ restored: 1 });
  expect(await isPublic()).toBe(false);
  expect(site.notes.filter((note) => note.includes("--replace"))).toEqual([]);
});

test("an older state opens no bucket on a cluster that is in use, although it has nothing of the newest state", async () => {
  await loseCluster(["docs/b"]);
  await site.put("other/b");
  await site.restore({ snapshot: whilePublic });
  expect(await isPublic()).toBe(false);
  expect(site.notes).toContain("docs gets no access that it lacked in the newest state");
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
