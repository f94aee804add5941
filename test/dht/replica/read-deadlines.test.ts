import { keyOfBytes } from "../../../src/core/key.ts";
import { ReadLimit } from "../../../src/core/threads/read-limit.ts";
import { ReadDeadlines } from "../../../src/dht/replica/read-deadlines.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";

const TIMEOUT_MS = 5_000;
const HANGS_MS = 1e9;

/** `read` resolves with its outcome and the time of it. */
function setUp() {
  const clock = new ManualClock();
  const deadlines = new ReadDeadlines(clock);
  const limit = new ReadLimit();
  const read = (takesMs: number, name = "hot") => {
    const key = keyOfBytes(Buffer.from(name));
    const reading = limit.run(key, () => clock.sleep(takesMs));
    return deadlines
      .run(key, TIMEOUT_MS, reading, () => new Error("late"))
      .then(
        () => ({ isLate: false, atMs: clock.nowMs() }),
        () => ({ isLate: true, atMs: clock.nowMs() }),
      );
  };
  return { clock, read };
}

test("no read times out in a queue that moves, however long it is", async () => {
  const { clock, read } = setUp();
  const reads = Array.from({ length: 300 }, () => read(100));
  await clock.advance(15_000);
  const outcomes = await Promise.all(reads);
  expect(outcomes.filter(({ isLate }) => isLate)).toEqual([]);
  expect(outcomes.at(-1)?.atMs).toBe(15_000);
});

test("all reads time out together once their queue stands still", async () => {
  const { clock, read } = setUp();
  void read(100);
  const reads = Array.from({ length: 10 }, () => read(HANGS_MS));
  await clock.advance(100 + TIMEOUT_MS);
  for (const outcome of await Promise.all(reads)) expect(outcome).toEqual({ isLate: true, atMs: 100 + TIMEOUT_MS });
});

test("a read that hangs times out although later reads, and those of other replicas, complete", async () => {
  const { clock, read } = setUp();
  void read(3_000, "other");
  const hanging = read(HANGS_MS);
  for (let i = 0; i < 100; i++) void read(100);
  await clock.advance(TIMEOUT_MS);
  expect(await hanging).toEqual({ isLate: true, atMs: TIMEOUT_MS });
});
