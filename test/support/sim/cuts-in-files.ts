import { crashAtRandomCalls, filesOnly } from "./crashes.ts";
import { REPLAYED_SEED } from "./cut-seeds.ts";
import { withoutSyncs } from "./left-out-syncs.ts";
import { pieceFiles } from "./pieces.ts";

export function testCutsInFiles(seeds: readonly number[]): void {
  test(`${seeds.length} seeds with two cuts each lose no acknowledged blob, restore no removed one, and leave no partial one`, async () => {
    const startedMs = performance.now();
    const faults: string[] = [];
    const endedIn = new Set<string>();
    let acknowledged = 0;
    for (const seed of seeds) {
      const result = await crashAtRandomCalls(seed, { ...filesOnly(), restartedShare: 0.3 });
      faults.push(...result.faults);
      for (const call of result.endedIn) endedIn.add(call);
      acknowledged += result.acknowledged;
    }
    const seconds = ((performance.now() - startedMs) / 1000).toFixed(1);
    console.log(
      `${seeds.length} seeds in ${seconds} s, ${acknowledged} puts acknowledged, cut in ${[...endedIn].sort().join(", ")}`,
    );
    expect(faults).toEqual([]);
    if (REPLAYED_SEED === undefined) {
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
}

export function testCutsInPooledUploads(seeds: readonly number[]): void {
  test("lose no acknowledged blob when uploads are written to the disk from pooled buffers", async () => {
    const endedIn = new Set<string>();
    const faults: string[] = [];
    for (const seed of seeds) {
      const result = await crashAtRandomCalls(seed, pieceFiles());
      faults.push(...result.faults);
      for (const call of result.endedIn) endedIn.add(call);
    }
    expect(faults).toEqual([]);
    if (REPLAYED_SEED === undefined)
      expect([...endedIn]).toEqual(expect.arrayContaining(["write stage", "truncate stage", "sync stage"]));
    let found = 0;
    for (let seed = 1; seed <= 50 && found === 0; seed++) {
      const defect = filesOnly(withoutSyncs((what) => what === "file"));
      found += (await crashAtRandomCalls(seed, pieceFiles(defect))).faults.length;
    }
    expect(found).toBeGreaterThan(0);
  }, 60_000);
}
