import { WAIT_MAX_MS } from "../../src/core/async/request-limit.ts";
import { Allowance, GRACE_MS, LOOK_EVERY_MS, SENDING_GRACE_MS } from "../../src/core/memory/allowance.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";
import { SeededRandom } from "../support/fakes/seeded-random.ts";
import { isPending } from "../support/fakes/stub.ts";

const MAX_BYTES = 100;
let clock: ManualClock;
let allowance: Allowance;
let isShort: boolean;

beforeEach(() => {
  clock = new ManualClock();
  isShort = false;
  allowance = new Allowance({ maxBytes: () => MAX_BYTES, isShort: () => isShort, clock });
});

function claim(bytes: number, waitsForClient = false) {
  return { bytes, waitsForClient: () => waitsForClient, cancel: jest.fn() };
}

test("the last claim may overdraw the allowance, and later ones wait in their order", async () => {
  allowance.tryTake(claim(99));
  const release = allowance.tryTake(claim(1_000));
  expect(allowance.tryTake(claim(1))).toBeNull();
  const first = allowance.wait(claim(1), 1).granted;
  const second = allowance.wait(claim(1), 1).granted;
  release?.();
  expect(await isPending(first)).toBe(false);
  expect(await isPending(second)).toBe(true);
});

test("a wait ends with OVERLOADED after its time limit, and leaves no timer", async () => {
  allowance.tryTake(claim(MAX_BYTES));
  const outcome = allowance.wait(claim(1), 1).granted.catch((error) => error.code);
  await clock.advance(WAIT_MAX_MS - LOOK_EVERY_MS);
  expect(await isPending(outcome)).toBe(true);
  await clock.advance(LOOK_EVERY_MS);
  expect(await outcome).toBe("OVERLOADED");
  expect(clock.pendingTimers).toBe(0);
});

test("what the waiting requests hold is limited, and one that leaves makes room", async () => {
  allowance.tryTake(claim(MAX_BYTES));
  const first = allowance.wait(claim(1), MAX_BYTES);
  await expect(allowance.wait(claim(1), 1).granted).rejects.toMatchObject({ code: "OVERLOADED" });
  first.leave();
  await expect(first.granted).rejects.toMatchObject({ code: "OVERLOADED" });
  expect(await isPending(allowance.wait(claim(1), 1).granted)).toBe(true);
});

test("a slow client is canceled only after its grace, and only if its memory is needed", async () => {
  const small = claim(10, true);
  const large = claim(30, true);
  const working = claim(60);
  for (const each of [small, large, working]) allowance.tryTake(each);
  const waiting = allowance.wait(claim(1), 1).granted;
  await clock.advance(GRACE_MS - LOOK_EVERY_MS);
  expect(large.cancel).not.toHaveBeenCalled();
  await clock.advance(LOOK_EVERY_MS);
  expect(await isPending(waiting)).toBe(false);
  await clock.advance(WAIT_MAX_MS);
  expect(allowance.tryTake(claim(1))).not.toBeNull();
  expect(large.cancel).toHaveBeenCalledTimes(1);
  expect(small.cancel).not.toHaveBeenCalled();
  expect(working.cancel).not.toHaveBeenCalled();
});

test("a client that keeps sending has a longer grace, which ends before a wait does", async () => {
  const sending = { ...claim(MAX_BYTES, true), lastSentMs: () => clock.nowMs() };
  allowance.tryTake(sending);
  const waiting = allowance.wait(claim(1), 1).granted;
  await clock.advance(SENDING_GRACE_MS - LOOK_EVERY_MS);
  expect(sending.cancel).not.toHaveBeenCalled();
  await clock.advance(LOOK_EVERY_MS);
  await waiting;
  expect(sending.cancel).toHaveBeenCalledTimes(1);
});

test("while memory is short, claims are granted one at a time", async () => {
  isShort = true;
  expect(allowance.tryTake(claim(1))).not.toBeNull();
  expect(allowance.tryTake(claim(1))).toBeNull();
  const waiting = allowance.wait(claim(1), 1).granted;
  isShort = false;
  await clock.advance(LOOK_EVERY_MS);
  expect(await isPending(waiting)).toBe(false);
});

test.each([1, 2, 3])("holders exceed the limit by less than a claim, and none is forgotten (seed %i)", async (seed) => {
  const random = new SeededRandom(seed);
  const below = (bound: number) => Math.floor(random.next() * bound);
  const CLAIM_MAX_BYTES = 60;
  const held = new Map<object, { bytes: number; release: () => void }>();
  for (let step = 0; step < 2_000; step++) {
    const next = claim(1 + below(CLAIM_MAX_BYTES), below(2) === 0);
    next.cancel.mockImplementation(() => held.delete(next));
    const hold = (release: () => void) => held.set(next, { bytes: next.bytes, release });
    const taken = allowance.tryTake(next);
    if (taken) hold(taken);
    else allowance.wait(next, 10).granted.then(hold, () => undefined);
    for (const [holder, { release }] of held) {
      if (below(5) > 0) continue;
      held.delete(holder);
      release();
      release();
    }
    await clock.advance(below(500));
    expect([...held.values()].reduce((sum, { bytes }) => sum + bytes, 0)).toBeLessThan(MAX_BYTES + CLAIM_MAX_BYTES);
  }
  await clock.advance(2 * WAIT_MAX_MS);
  for (const { release } of held.values()) release();
  expect(allowance.tryTake(claim(MAX_BYTES - 1))).not.toBeNull();
  expect(allowance.tryTake(claim(1))).not.toBeNull();
  expect(allowance.tryTake(claim(1))).toBeNull();
});
