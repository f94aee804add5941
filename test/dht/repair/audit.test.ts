import { Audit } from "../../../src/dht/repair/audit.ts";
import { IncompleteListing } from "../../../src/dht/storage/backend.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { spyLog } from "../../support/fakes/stub.ts";

const { signal } = new AbortController();
const LISTING_MS = 1_000;

function setUp() {
  const clock = new ManualClock();
  const log = spyLog();
  const load = jest.fn(() => clock.sleep(LISTING_MS));
  const segments = { hasSuspects: false, inspect: async () => undefined };
  const audit = new Audit({
    backend: { load, ready: true, uncertainCount: 0 },
    segments,
    verify: async () => undefined,
    verifySample: async () => undefined,
    onDue: () => undefined,
    clock,
    log,
  });
  const step = () => Promise.all([audit.step(signal), clock.advance(LISTING_MS)]);
  return { audit, clock, load, log, segments, step };
}

test("lists nothing without a reason", async () => {
  const { step, load } = setUp();
  await step();
  expect(load).not.toHaveBeenCalled();
});

test("a request is not answered by a listing that was already running", async () => {
  const { audit, clock } = setUp();
  const daily = audit.run(signal);
  await clock.advance(1);
  audit.request();
  await Promise.all([daily, audit.step(signal), clock.advance(2 * LISTING_MS)]);
  expect(audit.cleanSinceMs).toBe(LISTING_MS);
});

test("an audit is clean only while no loss has been found since it began, and no segment is suspect", async () => {
  const { audit, load, step, segments } = setUp();
  load.mockImplementationOnce(async () => audit.noteLoss("vanished"));
  audit.request();
  await step();
  expect(audit).toMatchObject({ cleanSinceMs: null, isPending: false, lastLossMs: 0 });
  audit.request();
  await step();
  expect(audit.cleanSinceMs).toBe(LISTING_MS);
  segments.hasSuspects = true;
  expect(audit.cleanSinceMs).toBeNull();
  segments.hasSuspects = false;
  audit.noteLoss("damaged");
  expect(audit.cleanSinceMs).toBeNull();
});

test.each([
  { error: new Error("503"), isDone: false },
  { error: new IncompleteListing("unmounted", { nothingRead: true }), isDone: false },
  { error: new IncompleteListing("one folder", { nothingRead: false }), isDone: true },
])("a listing that fails with $error.message answers a request: $isDone", async ({ error, isDone }) => {
  const { audit, load } = setUp();
  load.mockRejectedValueOnce(error);
  audit.request();
  await expect(audit.step(signal)).rejects.toBe(error);
  expect(audit).toMatchObject({ cleanSinceMs: isDone ? 0 : null, isPending: !isDone, failure: error.message });
});

test("a replica that a read misses starts one listing, and all that have vanished share one line of the log", async () => {
  const { audit, load, log, step } = setUp();
  load.mockImplementationOnce(async () => {
    for (let i = 0; i < 299; i++) audit.noteLoss("vanished");
  });
  audit.noteLoss("vanished");
  await step();
  await step();
  expect(load).toHaveBeenCalledTimes(1);
  expect(log.error.mock.calls).toEqual([[{ count: 300 }, expect.stringContaining("300 replicas vanished")]]);
  expect(audit.status()).toEqual({ count: 300, seconds_ago: 2 });
});
