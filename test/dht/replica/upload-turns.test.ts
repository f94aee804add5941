import { MIB } from "../../../src/core/limits.ts";
import { SLICE_BYTES, TURNS_COUNT, UploadTurns } from "../../../src/dht/replica/upload-turns.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";

/** A chunk of 1 MiB takes 1 ms. Like a real upload, each has its next chunk at hand when the last one is done. */
function setUp() {
  const clock = new ManualClock();
  const turns = new UploadTurns();
  const running = { count: 0, peakCount: 0 };
  const upload = async (mebibytes: number, pauseMs = 0) => {
    const begunMs = clock.nowMs();
    const takeTurn = turns.begin(mebibytes * MIB);
    for (let i = 0; i < mebibytes; i++) {
      if (pauseMs > 0) await clock.sleep(pauseMs);
      const endTurn = await takeTurn(MIB);
      running.peakCount = Math.max(running.peakCount, ++running.count);
      await clock.sleep(1);
      running.count--;
      endTurn();
    }
    return clock.nowMs() - begunMs;
  };
  return { clock, running, upload };
}

test("equal uploads end one after another, and the last no later than if all had shared equally", async () => {
  const { clock, running, upload } = setUp();
  const uploads = Array.from({ length: 24 }, () => upload(10));
  await clock.advance(200);
  const tookMs = await Promise.all(uploads);
  const sharedMs = (24 * 10) / TURNS_COUNT;
  expect(running.peakCount).toBe(TURNS_COUNT);
  expect(tookMs[0]).toBeLessThan(sharedMs / 4);
  expect(tookMs[11]).toBeLessThan(0.7 * sharedMs);
  expect(Math.max(...tookMs)).toBeLessThanOrEqual(1.1 * sharedMs);
});

test("a small upload beside huge ones takes no longer than with an equal share", async () => {
  const { clock, upload } = setUp();
  for (let i = 0; i < 12; i++) void upload(1_000);
  await clock.advance(30);
  const small = upload(2);
  await clock.advance(100);
  expect(await small).toBeLessThanOrEqual(Math.ceil((2 * 13) / TURNS_COUNT));
});

test("a stream of small uploads does not starve a large one", async () => {
  const { clock, upload } = setUp();
  const flood = async () => {
    while (clock.nowMs() < 500) await upload(2);
  };
  for (let i = 0; i < 8; i++) void flood();
  const mebibytes = (2 * SLICE_BYTES) / MIB;
  const large = upload(mebibytes);
  await clock.advance(600);
  expect(await large).toBeLessThan((1.5 * mebibytes * 9) / TURNS_COUNT);
});

test("slow clients hold up no other upload", async () => {
  const { clock, upload } = setUp();
  for (let i = 0; i < 20; i++) void upload(10, 1_000);
  const fast = upload(10);
  await clock.advance(50);
  expect(await fast).toBe(10);
});
