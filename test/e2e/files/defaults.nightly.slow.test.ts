import { APIS } from "../../support/defaults/apis.ts";
import { judgeSplits } from "../../support/defaults/judge.ts";

test("the judge of the defaults finds stale reads and a low quorum through every API", async () => {
  const settings = { CASK_STALE_READS: "always", CASK_NAMES_QUORUM: "write-quorum" };
  const { contradictions } = await judgeSplits("the README's plain nodes", { count: 4, built: ".", settings }, [2]);
  const wrongReads = contradictions.map((operations) => operations.at(-1)).join("\n");
  for (const api of Object.keys(APIS)) expect(wrongReads).toContain(`through ${api}`);
}, 300_000);
