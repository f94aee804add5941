import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import { READ_REPAIR_INTERVAL_MS, READ_REPAIR_MAX_COUNT, ReadRepair } from "../../../src/dht/repair/read-repair.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";

const key = (name: string | number) => keyOfBytes(Buffer.from(String(name)));
const A = key("a");

function setUp() {
  const clock = new ManualClock();
  const added: Key[] = [];
  const queue = { isBusy: false, add: (each: Key) => added.push(each) > 0 };
  return { clock, added, queue, readRepair: new ReadRepair(queue, clock) };
}

describe("fetching a blob", () => {
  test("queues it for repair once within the interval, however often it is fetched", async () => {
    const { readRepair, added, clock } = setUp();
    for (let i = 0; i < 1_000; i++) readRepair.fetched(A);
    await clock.advance(READ_REPAIR_INTERVAL_MS - 1);
    readRepair.fetched(A);
    expect(added).toEqual([A]);
    await clock.advance(1);
    readRepair.fetched(A);
    expect(added).toEqual([A, A]);
  });

  test("queues only a limited number of blobs within the interval", async () => {
    const { readRepair, added, clock } = setUp();
    for (let i = 0; i < READ_REPAIR_MAX_COUNT + 100; i++) readRepair.fetched(key(i));
    expect(added).toHaveLength(READ_REPAIR_MAX_COUNT);
    await clock.advance(READ_REPAIR_INTERVAL_MS);
    readRepair.fetched(A);
    expect(added).toHaveLength(READ_REPAIR_MAX_COUNT + 1);
  });

  test("does not queue it behind other repairs, but at the next fetch", () => {
    const { readRepair, added, queue } = setUp();
    queue.isBusy = true;
    readRepair.fetched(A);
    expect(added).toEqual([]);
    queue.isBusy = false;
    readRepair.fetched(A);
    expect(added).toEqual([A]);
  });

  test("queues it behind nothing else if this node should have a replica and has none", () => {
    const { readRepair, added, queue } = setUp();
    queue.isBusy = true;
    readRepair.fetched(A, true);
    expect(added).toEqual([A]);
  });
});

test("10,000 keys are queued in ten minutes, and a missing replica comes first", async () => {
  const clock = new ManualClock();
  const levels: number[] = [];
  const readRepair = new ReadRepair({ isBusy: false, add: (_key, copies) => levels.push(copies) > 0 }, clock);
  await clock.advance(300_000);
  for (let i = 0; i <= 10_000; i++) readRepair.fetched(`${i}` as Key);
  await clock.advance(600_000);
  for (let i = 0; i < 2; i++) readRepair.fetched(A, true);
  expect(levels.slice(9_999)).toEqual([7, 1]);
});
