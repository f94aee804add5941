import { patient } from "../../src/core/async/patient-clock.ts";
import { DISK_STALL_MS, WriteState } from "../../src/dht/replica/write-state.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";
import { spyLog } from "../support/fakes/stub.ts";
import { IDLE } from "../support/fakes/unwired.ts";

/** Each turn of its event loop takes this long. */
function lagging(lagMs: number) {
  const clock = new ManualClock();
  const timer = clock.timer.bind(clock);
  return Object.assign(clock, { mayLag: true, timer: (ms: number, then: () => void) => timer(ms + lagMs, then) });
}

test.each([
  [0, 5],
  [5, 5],
  [100, 17],
  [2_000, 62],
])("with a lag of %i ms, a timer of 5 s fires after %i s", async (lagMs, seconds) => {
  const clock = lagging(lagMs);
  const fired: number[] = [];
  patient(clock).timer(5_000, () => fired.push(Math.round(clock.nowMs() / 1_000)));
  await clock.advance(100_000);
  expect(fired).toEqual([seconds]);
});

test("a write that waits for a starved process is not taken for a hanging disk", async () => {
  const clock = lagging(500);
  const backend = { space: async () => ({ freeBytes: null, totalBytes: null }) };
  const writes = new WriteState({
    ...IDLE.writes,
    backend,
    keepFreeBytes: 0,
    writeable: true,
    clock,
    log: spyLog(),
  });
  const outcome = writes.durable(clock.sleep(3 * DISK_STALL_MS), 0).then(() => "durable", String);
  await clock.advance(4 * DISK_STALL_MS);
  expect(await outcome).toBe("durable");
  expect(clock.pendingTimers).toBe(0);
});
