import { auditStateOf, coverageOf } from "../../../src/api/status/coverage.ts";

const AUDIT = { cleanAgeMs: 55, lossAgeMs: null, isPending: false, obstacle: null };

/** At the time 100, it has compared its replicas up to 50, and has seen its last gap at 10. */
const HOLDER = { askedMs: 100, answeredMs: 100, watermarkAgeMs: 50, gapAgeMs: 90, oneDomainGapAgeMs: 90, audit: AUDIT };
const NOW = { atMs: 100, needsComparison: false };

test("a comparison after the last gap is enough for the status, but not for a wait that began later", () => {
  expect(coverageOf(HOLDER, [HOLDER], NOW).isBehindCutoff).toBe(false);
  expect(coverageOf(HOLDER, [HOLDER], { atMs: 60, needsComparison: true }).isBehindCutoff).toBe(true);
});

test("a gap after the cutoff does not hold up a wait, but counts for stopping a machine", () => {
  const uploader = { ...HOLDER, gapAgeMs: 0, oneDomainGapAgeMs: 0 };
  const coverage = coverageOf(HOLDER, [HOLDER, uploader], { atMs: 40, needsComparison: true });
  expect(coverage).toEqual({ isBehindCutoff: false, mayHaveGaps: true, mayHoldOnlyReplicas: true });
});

test("a slow response can't make a gap look older than the watermark", () => {
  const uploader = { ...HOLDER, answeredMs: 150 };
  expect(coverageOf(HOLDER, [HOLDER, uploader], NOW).isBehindCutoff).toBe(true);
});

describe("a wait that began at 40", () => {
  const WAIT = { atMs: 40, needsComparison: true };

  test.each([
    [AUDIT, undefined],
    [{ ...AUDIT, cleanAgeMs: 60 }, "due"],
    [{ ...AUDIT, cleanAgeMs: null }, "due"],
    [{ ...AUDIT, cleanAgeMs: 60, isPending: true }, "pending"],
  ])("needs a clean audit that began later, and a status needs none: %j", (audit, state) => {
    expect(auditStateOf({ ...HOLDER, audit }, WAIT)).toBe(state);
    expect(auditStateOf({ ...HOLDER, audit }, NOW)).toBeUndefined();
  });

  test.each([
    { lossAgeMs: 51, isBehind: false },
    { lossAgeMs: 50, isBehind: true },
  ])("needs a comparison after the last loss on any node: %j", ({ lossAgeMs, isBehind }) => {
    const hurt = { ...HOLDER, audit: { ...AUDIT, lossAgeMs } };
    expect(coverageOf(HOLDER, [HOLDER, hurt], WAIT).isBehindCutoff).toBe(isBehind);
  });
});
