import { WAIT_MAX_MS } from "../../src/core/async/request-limit.ts";
import { KIB, MIB } from "../../src/core/limits.ts";
import {
  MEASURE_EVERY_MS,
  MEASURED_AFTER_MS,
  SLOW_AFTER_MS,
  type Transfer,
  Transfers,
  TURN_MAX_MS,
} from "../../src/core/memory/transfers.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";

const SIZES = { budgetBytes: 100 * MIB, transferBytes: 6 * MIB, waitingUploadCount: 32 };

const COPY: Transfer = { direction: "upload", sizeBytes: 100 * MIB, bufferedBytes: () => null };
const SLOW_UPLOAD: Transfer = { ...COPY, bufferedBytes: () => 0 };
const SLOW_DOWNLOAD: Transfer = { ...COPY, direction: "download", bufferedBytes: () => MIB };

/** The allowance has room for the peaks of two large transfers. By default, no other memory is free. */
function setUp({ freeInBudget = 0, freeInContainer = 0 } = {}) {
  const clock = new ManualClock();
  const memory = { freeInBudget, freeInContainer };
  const containerRoomBytes = jest.fn(() => memory.freeInContainer);
  const usedBytes = () => SIZES.budgetBytes - memory.freeInBudget;
  const transfers = new Transfers({ sizes: () => SIZES, usedBytes, containerRoomBytes, clock });
  /** Begins as many as are admitted at once. */
  const fillWith = (transfer: Transfer) =>
    Array.from({ length: 1_000 }, () => transfers.tryBegin(transfer)).filter((end) => end !== null);
  const outcomes: unknown[] = [];
  const enqueue = (count: number, transfer = COPY) => {
    for (let i = 0; i < count; i++) {
      transfers.wait(transfer).then(
        () => outcomes.push(i),
        ({ code }) => outcomes.push(code),
      );
    }
  };
  return { clock, memory, containerRoomBytes, transfers, fillWith, enqueue, outcomes };
}

test.each([
  [80 * KIB, 25],
  [MIB, 2],
  [1_000 * MIB, 2],
  [undefined, 2],
])("of transfers with %s bytes, the allowance admits %i", (sizeBytes, count) => {
  expect(setUp().fillWith({ ...COPY, sizeBytes })).toHaveLength(count);
});

test.each([
  ["budget", { freeInBudget: 30 * MIB, freeInContainer: 500 * MIB }],
  ["container", { freeInBudget: 90 * MIB, freeInContainer: 50 * MIB }],
])("a burst takes turns for a second, and then begins as far as it fits into the %s", async (_what, memory) => {
  const { clock, fillWith, enqueue, outcomes } = setUp(memory);
  expect(fillWith(COPY)).toHaveLength(2);
  enqueue(20);
  await clock.advance(TURN_MAX_MS - 1);
  expect(outcomes).toHaveLength(0);
  await clock.advance(TURN_MAX_MS);
  expect(outcomes).toHaveLength(8);
});

test.each([
  ["its part of the container's free memory", 80 * MIB, 8],
  ["nothing if the free memory is unknown", Number.POSITIVE_INFINITY, 0],
])("a node that has used its share borrows %s", async (_what, freeInContainer, count) => {
  const { clock, transfers, fillWith, enqueue, outcomes } = setUp({ freeInContainer });
  transfers.borrowableFraction = 0.5;
  fillWith(COPY);
  enqueue(20);
  await clock.advance(2 * TURN_MAX_MS);
  expect(outcomes).toHaveLength(count);
});

test("memory is measured only beyond the allowance, and once for a whole burst", () => {
  const { transfers, fillWith, containerRoomBytes } = setUp();
  transfers.tryBegin(COPY);
  expect(containerRoomBytes).not.toHaveBeenCalled();
  fillWith(COPY);
  expect(containerRoomBytes).toHaveBeenCalledTimes(1);
});

test.each([80 * KIB, 100 * MIB, undefined])(
  "with free memory, 25 slow uploads a second with %s bytes soon begin without waiting",
  async (sizeBytes) => {
    const { clock, transfers } = setUp({ freeInBudget: 60 * MIB, freeInContainer: 80 * MIB });
    for (let i = 0; i < 100; i++) {
      const end = transfers.tryBegin({ ...SLOW_UPLOAD, sizeBytes });
      if (i * 40 >= 4 * MEASURED_AFTER_MS) expect(end).not.toBeNull();
      await clock.advance(40);
    }
  },
);

test.each([
  ["slow uploads", SLOW_UPLOAD, 11],
  ["slow downloads", SLOW_DOWNLOAD, 1],
  ["copies", COPY, 0],
])("when the budget is used up, %s share the allowance by what they hold", async (_what, transfer, furtherCount) => {
  const { clock, fillWith, enqueue, outcomes } = setUp({ freeInContainer: 10 * MIB });
  fillWith(transfer);
  enqueue(20, transfer);
  await clock.advance(WAIT_MAX_MS - 1);
  expect(outcomes).toHaveLength(furtherCount);
});

test("slow transfers keep others waiting only while no memory is free", async () => {
  const { clock, memory, fillWith, enqueue, outcomes } = setUp();
  fillWith(SLOW_UPLOAD);
  enqueue(2);
  await clock.advance(2 * SLOW_AFTER_MS);
  expect(outcomes).toEqual([]);
  memory.freeInContainer = 50 * MIB;
  await clock.advance(MEASURE_EVERY_MS);
  expect(outcomes).toEqual([0, 1]);
});

test("a long transfer blocks nobody if the container has room, even if the node has used its share", async () => {
  const { clock, fillWith, enqueue, outcomes } = setUp({ freeInContainer: 50 * MIB });
  fillWith(COPY);
  enqueue(1);
  await clock.advance(SLOW_AFTER_MS - 1);
  expect(outcomes).toEqual([]);
  await clock.advance(MEASURE_EVERY_MS);
  expect(outcomes).toEqual([0]);
});

test("the oldest waiting transfer gets the memory of one that ends, even if that ends twice", async () => {
  const { clock, transfers, fillWith, enqueue, outcomes } = setUp();
  const [end] = fillWith(COPY);
  enqueue(2);
  end?.();
  end?.();
  await clock.advance(1);
  expect(outcomes).toEqual([0]);
  expect(transfers.waitingCounts).toEqual({ upload: 1, download: 0 });
});

test("smaller transfers can't starve a large one that waits", () => {
  const { transfers, fillWith, enqueue } = setUp();
  const smaller = { ...COPY, sizeBytes: 80 * KIB };
  const [end] = fillWith(smaller);
  enqueue(1);
  end?.();
  expect(transfers.tryBegin(smaller)).toBeNull();
});

test("a transfer that has waited too long is refused, and takes no memory later", async () => {
  const { clock, transfers, fillWith, enqueue, outcomes } = setUp();
  const [end] = fillWith(COPY);
  enqueue(1);
  await clock.advance(WAIT_MAX_MS + 1);
  expect(outcomes).toEqual(["OVERLOADED"]);
  expect(transfers.refusedCount).toBe(1);
  end?.();
  expect(transfers.tryBegin(COPY)).not.toBeNull();
});

test("a full queue refuses a transfer at once", async () => {
  const { transfers, fillWith, enqueue } = setUp();
  fillWith(COPY);
  enqueue(SIZES.waitingUploadCount);
  await expect(transfers.wait(COPY)).rejects.toMatchObject({ code: "OVERLOADED" });
});

test("waiting downloads leave the queue open for uploads", async () => {
  const { transfers, fillWith } = setUp();
  const [endFirst] = fillWith(COPY);
  const downloads = Array.from({ length: 2 * SIZES.waitingUploadCount }, () => transfers.wait(SLOW_DOWNLOAD));
  const all = [...downloads, transfers.wait(COPY)].map((waiting) => waiting.then((end) => end()));
  endFirst?.();
  await expect(Promise.all(all)).resolves.toHaveLength(downloads.length + 1);
});
