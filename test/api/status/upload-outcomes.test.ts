import { notReadyBecause } from "../../../src/api/status/readiness.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { UPLOADS_FAILING_COUNT, UPLOADS_FAILING_MS } from "../../../src/core/limits.ts";
import { UploadOutcomes } from "../../../src/dht/blobs/upload-outcomes.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";

function setUp() {
  const clock = new ManualClock();
  const outcomes = new UploadOutcomes(clock);
  const readiness = () =>
    notReadyBecause(
      {
        access: { closedBecause: null },
        cluster: { joined: true },
        writes: { inConflict: false },
        put: { outcomes },
        declaredBuckets: {},
        replicator: { provides: () => true, voting: () => ({ voters: [] }) },
      } as never,
      "main",
    );
  const fail = (count: number) => {
    for (let i = 0; i < count; i++) outcomes.note("EROFS: read-only file system");
  };
  return { clock, outcomes, readiness, fail };
}

test("reports a node as not ready while uploads fail, and as ready after the next successful one", () => {
  const { outcomes, readiness, fail } = setUp();
  fail(UPLOADS_FAILING_COUNT - 1);
  expect(readiness()).toBeNull();
  fail(1);
  expect(readiness()).toBe("uploads fail: EROFS: read-only file system");
  outcomes.note(null);
  expect(readiness()).toBeNull();
  expect(outcomes.status()).toBeNull();
});

test("reports a node as ready after some time without uploads, but still lists the failed ones", async () => {
  const { clock, outcomes, readiness, fail } = setUp();
  fail(UPLOADS_FAILING_COUNT);
  await clock.advance(UPLOADS_FAILING_MS);
  expect(readiness()).toBeNull();
  expect(outcomes.status()).toMatchObject({ failed_in_a_row: UPLOADS_FAILING_COUNT, seconds_ago: 30 });
});

test("shortens keys, because anyone who knows a key can fetch the blob", () => {
  const { outcomes } = setUp();
  const key = keyOfBytes(Buffer.from("somebody's file"));
  outcomes.note(`PUT ${key} failed`);
  expect(outcomes.status()?.last_error).toBe(`PUT ${key.slice(0, 13)}… failed`);
});

test("three failures count from the time of the last one, with 500 characters of its reason", async () => {
  const { clock, outcomes, fail } = setUp();
  await clock.advance(60_000);
  fail(2);
  outcomes.note("x".repeat(501));
  expect(outcomes.areFailing).toBe(true);
  expect(outcomes.status()).toEqual({ failed_in_a_row: 3, last_error: "x".repeat(500), seconds_ago: 0 });
});
