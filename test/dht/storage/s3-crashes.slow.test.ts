import { withoutSyncs } from "../../support/sim/left-out-syncs.ts";
import { crash, testKillsOnS3 } from "../../support/storage/s3-kills.ts";

testKillsOnS3(8);

test.each([
  ["the wait for late deletes", { settleMs: 0, steps: ["before DELETE blob"] }, /is lost|is missing/],
  [
    "syncs of folders",
    { through: withoutSyncs((what) => what === "folder"), steps: ["rename s3-claim.json.new", "after PUT owner"] },
    /does not open/,
  ],
] as const)(
  "reveals within 60 seeds that %s are missing",
  async (_, options, expected) => {
    for (let seed = 1; seed <= 60; seed++) {
      if ((await crash(seed, options)).faults.some((fault) => expected.test(fault))) return;
    }
    throw new Error("not found");
  },
  120_000,
);
