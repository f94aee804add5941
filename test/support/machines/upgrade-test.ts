import { buildRelease, whyNoRelease } from "../processes/old-release.ts";
import { TemporaryFolders } from "../processes/temporary-folder.ts";
import { whyNoMachines } from "./machine.ts";
import { runTrial } from "./trial.ts";
import { type Layout, upgrade, upgradeTogether } from "./upgrade.ts";

const LAYOUT: Layout = { drives: [1, 1, 1], servesMeanwhile: true };

export const folders = new TemporaryFolders();

/** Only from the last release can a cluster be upgraded one machine at a time. */
export function testUpgrade(
  release: Parameters<typeof buildRelease>[0],
  { isRolling }: { readonly isRolling: boolean },
): void {
  const reason = whyNoMachines() ?? whyNoRelease(release);
  if (reason) console.log(`upgrade from ${release}: skipped, ${reason}`);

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
