import { WAIT_MAX_MS } from "../../src/core/async/request-limit.ts";
import { MIB } from "../../src/core/limits.ts";
import { containerRoomBytes } from "../../src/core/memory/container.ts";
import {
  MEASURED_AFTER_MS,
  SLOW_AFTER_MS,
  Transfers,
  WAITING_PER_SLOT_COUNT,
} from "../../src/core/memory/transfers.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";

/** Takes the only slot, and lets further transfers wait. */
function setUp(waitingCount: number) {
  const clock = new ManualClock();
  const memory = { usedBytes: 100 * MIB, roomBytes: 0 };
  const sizes = () => ({ budgetBytes: 100 * MIB, transferCount: 1 });
  const transfers = new Transfers({
    sizes,
    usedBytes: () => memory.usedBytes,
    containerRoomBytes: () => memory.roomBytes,
    clock,
  });
  const endFirst = transfers.tryBegin()!;
  const outcomes: unknown[] = [];
  for (let i = 0; i < waitingCount; i++) {
    transfers.wait().then(
      () => outcomes.push(i),
      ({ code }) => outcomes.push(code),
    );
  }
  return { clock, memory, transfers, endFirst, outcomes };
}

test("the oldest waiting transfer gets the slot of one that ends, even if that ends twice", async () => {
  const { clock, transfers, endFirst, outcomes } = setUp(2);
  endFirst();
  endFirst();
  await clock.advance(1);
  expect(outcomes).toEqual([0]);
  expect(transfers.tryBegin()).toBeNull();
});

test("slow transfers keep their slots only while no memory is free", async () => {
  const { clock, memory, outcomes } = setUp(2);
  await clock.advance(2 * MEASURED_AFTER_MS);
  expect(outcomes).toEqual([]);
  memory.usedBytes = 50 * MIB;
  await clock.advance(MEASURED_AFTER_MS);
  expect(outcomes).toEqual([0]);
  await clock.advance(MEASURED_AFTER_MS);
  expect(outcomes).toEqual([0, 1]);
});

test("a transfer that has waited too long is refused, and takes no slot later", async () => {
  const { clock, transfers, endFirst, outcomes } = setUp(1);
  await clock.advance(WAIT_MAX_MS + 1);
  expect(outcomes).toEqual(["OVERLOADED"]);
  endFirst();
  expect(transfers.tryBegin()).not.toBeNull();
});

test("a full queue refuses a transfer at once", async () => {
  const { transfers } = setUp(WAITING_PER_SLOT_COUNT);
  await expect(transfers.wait()).rejects.toMatchObject({ code: "OVERLOADED" });
});

test("a slow client blocks nobody for long if the container has room, even if the node has used its share", async () => {
  const { clock, memory, outcomes } = setUp(1);
  memory.roomBytes = 50 * MIB;
  await clock.advance(SLOW_AFTER_MS - 1);
  expect(outcomes).toEqual([]);
  await clock.advance(MEASURED_AFTER_MS);
  expect(outcomes).toEqual([0]);
});

test.each([
  [
    "0::/system.slice/cask.service",
    "/sys/fs/cgroup/system.slice/cask.service",
    `anon ${100 * MIB}\nfile ${90 * MIB}`,
    80,
  ],
  ["4:memory:/docker/1234\n0::/", "/sys/fs/cgroup/memory", `total_cache ${90 * MIB}\ntotal_rss ${100 * MIB}`, 80],
  ["", "/nowhere", "", Number.POSITIVE_INFINITY],
])("the room in the control group %j leaves the page cache out", (groups, folder, stat, roomMib) => {
  const files: Record<string, string> = { "/proc/self/cgroup": groups, [`${folder}/memory.stat`]: stat };
  expect(containerRoomBytes(200 * MIB, (path) => files[path] ?? "")).toBe(roomMib * MIB);
});

test("waiting downloads leave the queue open for uploads", async () => {
  const { transfers, endFirst } = setUp(0);
  const downloads = Array.from({ length: 2 * WAITING_PER_SLOT_COUNT }, () => transfers.wait({ isDownload: true }));
  const all = [...downloads, transfers.wait()].map((waiting) => waiting.then((end) => end()));
  endFirst();
  await expect(Promise.all(all)).resolves.toHaveLength(downloads.length + 1);
});
