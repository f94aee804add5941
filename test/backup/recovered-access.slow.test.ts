import { requestMetadata } from "../../src/backup/cluster-lists.ts";
import type { RestoreOptions } from "../../src/backup/restore.ts";
import { CurrentSettings } from "../../src/backup/restoring/current-settings.ts";
import { DEFAULTS } from "../../src/buckets/settings.ts";
import { MemoryTarget } from "../support/backup/memory-target.ts";
import { Calendar, DAY_MS, Site } from "../support/backup/site.ts";

let site: Site;
let whilePublic: string;

async function isPublic(): Promise<boolean> {
  const settings = await CurrentSettings.read(requestMetadata(site.cask));
  return settings.get("docs").acl === "public-read";
}

async function setAcl(acl: "private" | "public-read"): Promise<void> {
  const line = JSON.stringify({ bucket: "docs", settings: { ...DEFAULTS, acl } });
  await site.cask.requests.json("/backup/", { method: "POST", body: () => new Blob([`${line}\n`]) });
}

/** A public bucket is emptied and closed, and then all disks are lost. */
beforeEach(async () => {
  const calendar = new Calendar();
  site = await new Site(new MemoryTarget(), calendar).renew();
  await site.put("docs/a");
  await setAcl("public-read");
  whilePublic = (await site.backUp()).snapshot;
  calendar.nowMs += DAY_MS;
  await site.delete("docs/a");
  await setAcl("private");
  await site.backUp();
  await site.renew();
  site.notes.length = 0;
});
afterEach(() => site.stop());

test("a restore that skips the newest snapshot for being empty keeps its bucket closed", async () => {
  expect(await site.restore()).toMatchObject({ snapshot: whilePublic, restored: 1 });
  expect(await isPublic()).toBe(false);
});

test.each<Partial<RestoreOptions>>([{}, { replace: true }])(
  "a state that the operator names for an empty cluster comes back as it was, and says what becomes public: %j",
  async (options) => {
    await site.restore({ ...options, snapshot: whilePublic, onPlanned: async () => undefined });
    expect(site.notes).toContain("the bucket docs would become public");
    await site.restore({ ...options, snapshot: whilePublic });
    expect(site.notes).toContain("the bucket docs becomes public");
    expect(await isPublic()).toBe(true);
  },
);
