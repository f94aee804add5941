import { IS_LONG_RUN, nightly } from "../support/long-run.ts";
import { crashAtRandomCalls, filesOnly } from "../support/sim/crashes.ts";
import { withoutSyncs } from "../support/sim/left-out-syncs.ts";
import { pieceFiles } from "../support/sim/pieces.ts";

/** `SIM_SEED=n npx jest test/sim/disk-power-cuts` replays one. */
const only = process.env["SIM_SEED"];
const SEEDS = only === undefined ? Array.from({ length: IS_LONG_RUN ? 400 : 150 }, (_, i) => i + 1) : [Number(only)];

describe("power cuts at random calls", () => {
  test(`${SEEDS.length} seeds with two cuts each lose no acknowledged blob, restore no removed one, and leave no partial one`, async () => {
    const startedMs = performance.now();
    const faults: string[] = [];
    const endedIn = new Set<string>();
    let acknowledged = 0;
    for (const seed of SEEDS) {
      const result = await crashAtRandomCalls(seed, { ...filesOnly(), restartedShare: 0.3 });
      faults.push(...result.faults);
      for (const call of result.endedIn) endedIn.add(call);
      acknowledged += result.acknowledged;
    }
    const seconds = ((performance.now() - startedMs) / 1000).toFixed(1);
    console.log(
      `${SEEDS.length} seeds in ${seconds} s, ${acknowledged} puts acknowledged, cut in ${[...endedIn].sort().join(", ")}`,
    );
    expect(faults).toEqual([]);
    if (only === undefined) {
      expect(acknowledged).toBeGreaterThan(2_000);
      const calls = [
        "rename stage",
        "sync sha1",
        "sync stage",
        "sync quarantine",
        "unlink sha1",
        "mkdir sha1",
        "write stage",
      ];
      expect([...endedIn]).toEqual(expect.arrayContaining(calls));
    }
  }, 120_000);

  test("lose no acknowledged blob when uploads are written to the disk from pooled buffers", async () => {
    const endedIn = new Set<string>();
    const faults: string[] = [];
    for (const seed of SEEDS.slice(0, IS_LONG_RUN ? 150 : 60)) {
      const result = await crashAtRandomCalls(seed, pieceFiles());
      faults.push(...result.faults);
      for (const call of result.endedIn) endedIn.add(call);
    }
    expect(faults).toEqual([]);
    if (only === undefined)
      expect([...endedIn]).toEqual(expect.arrayContaining(["write stage", "truncate stage", "sync stage"]));
    let found = 0;
    for (let seed = 1; seed <= 50 && found === 0; seed++) {
      const defect = filesOnly(withoutSyncs((what) => what === "file"));
      found += (await crashAtRandomCalls(seed, pieceFiles(defect))).faults.length;
    }
    expect(found).toBeGreaterThan(0);
  }, 60_000);

  nightly(test).each([
    ["syncs of files", (what: string) => what === "file", /is partial/],
    ["syncs of folders", (what: string) => what === "folder", /is lost|and exists/],
    ["all syncs", () => true, /is partial|is lost|and exists/],
  ] as const)("reveal within 50 seeds that %s are missing", async (_, isLeftOut, expected) => {
    for (let seed = 1; seed <= 50; seed++) {
      const { faults } = await crashAtRandomCalls(seed, filesOnly(withoutSyncs(isLeftOut)));
      if (faults.some((fault) => expected.test(fault))) return;
    }
    throw new Error("not found");
  });

  nightly(test)("have the same result for the same seed", async () => {
    expect(await crashAtRandomCalls(17)).toEqual(await crashAtRandomCalls(17));
  });
});
