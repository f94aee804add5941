import { whyNoMachines } from "../../support/machines/machine.ts";
import { runTrial } from "../../support/machines/trial.ts";
import { type Layout, upgrade } from "../../support/machines/upgrade.ts";
import { buildRelease, whyNoRelease } from "../../support/processes/old-release.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const RELEASE = "0.5.0";
const LAYOUT: Layout = { drives: [1, 1, 1], servesMeanwhile: true };

const reason = whyNoMachines() ?? whyNoRelease(RELEASE);
if (reason) console.log(`upgrade from ${RELEASE}: skipped, ${reason}`);

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

(reason ? test.skip : test)(
  `three machines keep serving and lose no write during a rolling upgrade from ${RELEASE}`,
  async () => {
    const built = await folders.make();
    buildRelease(RELEASE, built);
    const { failure } = await runTrial((trial) => upgrade(trial, LAYOUT), { built });
    expect(failure).toBeNull();
  },
  600_000,
);
