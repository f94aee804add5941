import { firstOrAll } from "../../support/long-run.ts";
import type { Life } from "../../support/machines/installation/plan.ts";
import { runLife, whyNoSite } from "../../support/machines/installation/run-life.ts";

const reason = whyNoSite();
if (reason) console.log(`procedures of the manual: skipped, ${reason}`);

const LIFE: Life = {
  seed: 1,
  driveCount: 2,
  setsClusterSecret: false,
  baseUrl: "unset",
  steps: ["master-key", "grow"],
};

(reason ? test.skip : test).each(firstOrAll<Life>(1, [LIFE, { ...LIFE, baseUrl: "overlooked" }]))(
  "a TLS server with two drives rotates its master key and grows, by the commands of the manual (CASK_BASE_URL $baseUrl)",
  async (life) => expect((await runLife(life)).failure).toBeNull(),
  900_000,
);
