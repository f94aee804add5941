import type { Life } from "./plan.ts";
import { runLife, whyNoSite } from "./run-life.ts";

const reason = whyNoSite();
if (reason) console.log(`procedures of the manual: skipped, ${reason}`);

const LIFE: Omit<Life, "baseUrl"> = {
  seed: 1,
  driveCount: 2,
  setsClusterSecret: false,
  steps: ["master-key", "grow"],
};

export function testRotationAndGrowth(baseUrl: Life["baseUrl"]): void {
  (reason ? test.skip : test).each([{ ...LIFE, baseUrl }])(
    "a TLS server with two drives rotates its master key and grows, by the commands of the manual (CASK_BASE_URL $baseUrl)",
    async (life) => expect((await runLife(life)).failure).toBeNull(),
    900_000,
  );
}
