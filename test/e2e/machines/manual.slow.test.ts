import type { Life } from "../../support/machines/installation/plan.ts";
import { runLife, whyNoSite } from "../../support/machines/installation/run-life.ts";

const reason = whyNoSite();
if (reason) console.log(`procedures of the manual: skipped, ${reason}`);

const LIFE: Life = {
  seed: 1,
  driveCount: 2,
  setsClusterSecret: false,
  copiesBaseUrl: true,
  steps: ["master-key", "grow"],
};

(reason ? test.skip : test)(
  "a TLS server with two drives rotates its master key and grows, by the commands of the manual",
  async () => expect((await runLife(LIFE)).failure).toBeNull(),
  900_000,
);
