import { CaskError } from "../../src/core/errors.ts";
import { allow, policy } from "../support/access/policies.ts";
import { MemoryTarget } from "../support/backup/memory-target.ts";
import { BackupProcess } from "../support/sim/backup/backup-process.ts";
import { Intruder } from "../support/sim/backup/recovery/intruder.ts";
import { runWidening, runWideningAfterRecovery } from "../support/sim/backup/recovery/run-widening.ts";
import { HOUR_MS, Site } from "../support/sim/backup/site.ts";

test.each([1, 2, 3])(
  "no restore without --rollback-access lets anybody do more to an existing object: seed %i",
  (seed) => runWidening(seed),
  120_000,
);

test.each([1, 2, 3])(
  "what was removed after a recovery stays removed when the restore is repeated: seed %i",
  (seed) => runWideningAfterRecovery(seed),
  120_000,
);

test("after a recovery, the check notices what --rollback-access brings back", async () => {
  await expect(runWideningAfterRecovery(1, { rollbackAccess: true })).rejects.toThrow(/has become open to|is back/);
}, 120_000);

test("the same check notices what --rollback-access widens", async () => {
  await expect(runWidening(1, { rollbackAccess: true })).rejects.toThrow(/has become open to|is back/);
}, 120_000);

describe("on a new cluster", () => {
  async function loseCluster() {
    const lost = await Site.start(1, 1);
    const target = new MemoryTarget();
    await new Intruder(lost).setUp();
    await lost.ask(lost.first, async ({ storedKeys, policies }) => {
      await storedKeys.putUser("analyst", "a second password", false);
      await policies.put("readonly", policy(allow("GetObject", "docs/open/*")));
    });
    const { snapshot } = await new BackupProcess(lost, lost.first, target).backUp();
    const site = await Site.start(2, 1);
    await site.skip(lost.nowMs - site.nowMs + HOUR_MS);
    const keyNames = () =>
      site.ask(site.first, async ({ storedKeys }) => (await storedKeys.current()).map(({ name }) => name).sort());
    return { site, snapshot, keyNames, backup: new BackupProcess(site, site.first, target) };
  }

  test("a key that too few nodes have stored returns when the restore is repeated", async () => {
    const { site, backup, keyNames } = await loseCluster();
    await site.ask(site.first, async ({ storedKeys }) => {
      const restore = storedKeys.restore.bind(storedKeys);
      jest.spyOn(storedKeys, "restore").mockImplementationOnce((key) => {
        const failure = new CaskError("TOO_FEW_COPIES", "too few nodes respond");
        jest
          .spyOn(storedKeys as unknown as { acknowledged(): Promise<number> }, "acknowledged")
          .mockRejectedValueOnce(failure);
        return restore(key);
      });
    });
    await expect(backup.restore({ keys: true })).rejects.toThrow("too few nodes respond");
    await backup.restore({ keys: true });
    expect(await keyNames()).toEqual(["analyst", "reader", "shop"]);
  });

  test("a key is left out with its removed policy, because the built-in one of that name allows more", async () => {
    const { site, backup, keyNames } = await loseCluster();
    await site.ask(site.first, async ({ policies }) => {
      await policies.put("readonly", policy(allow("GetObject", "docs/open/*")));
      await policies.remove("readonly");
    });
    await backup.restore({ keys: true });
    expect(await keyNames()).toEqual(["analyst", "shop"]);
  });

  test("keys may follow the objects, but not once the cluster has continued the backup without them", async () => {
    const { backup, snapshot, keyNames } = await loseCluster();
    await backup.restore();
    const planned: string[] = [];
    await backup.restore({ keys: true, onPlanned: async (what) => void planned.push(what) });
    expect(planned).toContain("the access key shop");
    await backup.backUp();
    await backup.restore({ snapshot, keys: true });
    expect(await keyNames()).toEqual([]);
  });

  test("a node that reports no removals gets no missing key even if it has no objects, and the restore fails", async () => {
    const { site, backup, keyNames } = await loseCluster();
    await site.ask(site.first, async ({ storedKeys }) => {
      jest.spyOn(storedKeys, "removals").mockResolvedValue(undefined as never);
    });
    const problems: string[] = [];
    await backup.restore({ keys: true, onProblem: (text) => void problems.push(text) });
    expect(problems).toContainEqual(expect.stringMatching(/the access key shop.*until you upgrade it/));
    expect(await keyNames()).toEqual([]);
    await backup.restore({ rollbackAccess: true });
    expect(await keyNames()).toEqual(["analyst", "reader", "shop"]);
  });
});
