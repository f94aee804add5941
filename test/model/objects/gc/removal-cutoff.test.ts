import { type CutoffFacts, latestDueMs, removalCutoff } from "../../../../src/model/objects/gc/removal-cutoff.ts";

const WITHOUT_BACKUP: CutoffFacts = {
  nowMs: 1_000,
  keep: { defaultMs: 300, byBucket: new Map() },
  heldSinceMs: Number.POSITIVE_INFINITY,
  mayRaiseHorizon: true,
};

const bucketsWith = (times: Record<string, number>) => new Map(Object.entries(times));
const WITH_OWN_PERIODS = { defaultMs: 300, byBucket: bucketsWith({ none: 0, short: 100, long: 600 }) };

describe("the cutoff", () => {
  test("is one keep period ago", () => {
    expect(removalCutoff(WITHOUT_BACKUP)).toBe(700);
  });

  test("follows a bucket's own period, whether that is shorter or longer than the default", () => {
    const cutoff = removalCutoff({ ...WITHOUT_BACKUP, keep: WITH_OWN_PERIODS });
    expect(cutoff).toEqual({ ms: 700, byBucket: bucketsWith({ none: 1_000, short: 900, long: 400 }) });
  });

  test("passes the start of a running backup in no bucket, and does not move forward to it", () => {
    const cutoff = removalCutoff({ ...WITHOUT_BACKUP, keep: WITH_OWN_PERIODS, heldSinceMs: 500 });
    expect(cutoff).toEqual({ ms: 500, byBucket: bucketsWith({ none: 500, short: 500, long: 400 }) });
  });

  test("makes nothing due in any bucket if the horizon may not be raised", () => {
    const uncertain = { ...WITHOUT_BACKUP, mayRaiseHorizon: false };
    expect(removalCutoff(uncertain)).toBe(0);
    const cutoff = removalCutoff({ ...uncertain, keep: WITH_OWN_PERIODS });
    expect(cutoff).toEqual({ ms: 0, byBucket: bucketsWith({ none: 0, short: 0, long: 0 }) });
  });
});

describe("the latest end that can be due", () => {
  test.each([
    { reason: "the default period, if that is the shortest", own: { long: 600 }, lastPurgeMs: 0, expectedMs: 700 },
    { reason: "the shortest period of a bucket", own: { short: 100, long: 600 }, lastPurgeMs: 0, expectedMs: 900 },
    { reason: "the last purge, if that is later", own: { short: 100 }, lastPurgeMs: 950, expectedMs: 950 },
  ])("follows from $reason", ({ own, lastPurgeMs, expectedMs }) => {
    const keep = { defaultMs: 300, byBucket: new Map<string, number>(Object.entries(own)) };
    expect(latestDueMs(1_000, keep, lastPurgeMs)).toBe(expectedMs);
  });
});
