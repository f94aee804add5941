import { firstOrAll } from "../../support/long-run.ts";
import { whyNoMachines } from "../../support/machines/machine.ts";
import { runTrial } from "../../support/machines/trial.ts";
import { type Layout, upgrade, upgradeTogether } from "../../support/machines/upgrade.ts";
import { buildRelease, whyNoRelease } from "../../support/processes/old-release.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

/** The newest one first. Only from that one can a cluster be upgraded one machine at a time. */
const RELEASES = firstOrAll(1, ["0.10.0", "0.9.0", "0.8.0", "0.7.0", "0.6.0", "0.5.0"] as const);
const LAYOUT: Layout = { drives: [1, 1, 1], servesMeanwhile: true };

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

for (const release of RELEASES) {
  const reason = whyNoMachines() ?? whyNoRelease(release);
  if (reason) console.log(`upgrade from ${release}: skipped, ${reason}`);

  const isRolling = release === RELEASES[0];
  const procedure = isRolling ? upgrade : upgradeTogether;

  (reason ? test.skip : test)(
    isRolling
      ? `three machines keep serving and lose no write during a rolling upgrade from ${release}`
      : `three machines of ${release} lose no write if all are stopped, upgraded and started`,
    async () => {
      const built = await folders.make();
      buildRelease(release, built);
      const { failure } = await runTrial((trial) => procedure(trial, LAYOUT), { built });
      expect(failure).toBeNull();
    },
    600_000,
  );
}
