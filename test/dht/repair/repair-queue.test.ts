import type { Key } from "../../../src/core/key.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { REPAIR_RETRIES_MAX_COUNT } from "../../../src/core/limits.ts";
import { REPAIR_QUEUE_MAX_COUNT, RepairQueue } from "../../../src/dht/repair/repair-queue.ts";
import { unwired } from "../../support/fakes/unwired.ts";

const key = (name: string | number) => keyOfBytes(Buffer.from(String(name)));
const A = key("a");
const B = key("b");
const C = key("c");

test("returns keys with the fewest replicas first, and otherwise in order of arrival", () => {
  const queue = new RepairQueue(unwired().repairQueue);
  queue.add(A, 2);
  queue.add(B, 2);
  queue.add(C, 1);
  expect(queue.take(2, 0)).toEqual([C, A]);
  expect(queue.size).toBe(1);
  expect(queue.take(9, 0)).toEqual([B]);
  expect(queue.take(9, 0)).toEqual([]);
});

test("holds each key once, and moves it forward if it has fewer replicas, but never back", () => {
  const queue = new RepairQueue(unwired().repairQueue);
  queue.add(A, 5);
  queue.add(B, 3);
  for (const copies of [1, 5, 100]) expect(queue.add(A, copies)).toBe(true);
  expect(queue.size).toBe(2);
  expect(queue.take(9, 0)).toEqual([A, B]);
});

test("rejects keys when full, except those with fewer replicas, which replace another", () => {
  const queue = new RepairQueue(unwired().repairQueue);
  for (let i = 0; i < REPAIR_QUEUE_MAX_COUNT; i++) queue.add(key(i), 2);
  expect(queue.isFull).toBe(true);
  expect(queue.isBusy).toBe(true);
  expect(queue.add(A, 2)).toBe(false);
  expect(queue.size).toEqual(REPAIR_QUEUE_MAX_COUNT);
  expect(queue.add(B, 1)).toBe(true);
  expect(queue.size).toEqual(REPAIR_QUEUE_MAX_COUNT);
  expect(queue.take(2, 0)).toEqual([B, key(1)]);
  expect(queue.isFull).toBe(false);
  expect(queue.size).toEqual(REPAIR_QUEUE_MAX_COUNT - 2);
});

test("returns a retry when it is due, according to its priority", () => {
  const queue = new RepairQueue(unwired().repairQueue);
  queue.retry(A, 1, 100);
  queue.add(B, 2);
  expect(queue.size).toBe(1);
  expect(queue.waitingForRetry).toBe(1);
  expect(queue.take(1, 99)).toEqual([B]);
  queue.add(C, 2);
  expect(queue.take(9, 100)).toEqual([A, C]);
  expect(queue.waitingForRetry).toBe(0);
});

test("drops the retry of a key that is added again", () => {
  const queue = new RepairQueue(unwired().repairQueue);
  queue.retry(A, 1, 100);
  queue.add(A, 1);
  expect(queue.take(9, 0)).toEqual([A]);
  expect(queue.take(9, 200)).toEqual([]);
});

test("limits the number of retries; reconcile finds the dropped ones again", () => {
  const queue = new RepairQueue(unwired().repairQueue);
  for (let i = 0; i <= REPAIR_RETRIES_MAX_COUNT; i++) queue.retry(key(i), 1, i);
  expect(queue.waitingForRetry).toBe(REPAIR_RETRIES_MAX_COUNT);
  expect(queue.retry(key(REPAIR_RETRIES_MAX_COUNT), 1, 50)).toBe(false);
  expect(queue.retry(key(0), 1, 50)).toBe(true); // already queued, so only its time changes
  expect(queue.waitingForRetry).toBe(REPAIR_RETRIES_MAX_COUNT);
});

test("keeps retries while the queue is full", () => {
  const queue = new RepairQueue(unwired().repairQueue);
  queue.retry(A, 2, 0);
  for (let i = 0; i < REPAIR_QUEUE_MAX_COUNT; i++) queue.add(key(i), 2);
  queue.take(1, 0);
  expect(queue.waitingForRetry).toBe(1);
  expect(queue.take(1, 0)).toHaveLength(1);
  expect(queue.waitingForRetry).toBe(0);
});

test("notifies waiting workers", () => {
  let told = 0;
  const queue = new RepairQueue({ onAdd: () => told++ });
  queue.add(A, 2);
  expect(told).toBe(1);
});

test("orders by up to seven replicas, and keeps the place of a key that is added again", () => {
  const queue = new RepairQueue(unwired().repairQueue);
  for (const [name, copies] of [
    ["a", 8],
    ["b", 7],
    ["c", 6],
    ["d", 1],
    ["e", 0],
    ["f", 0],
    ["e", 0],
  ] as const)
    queue.add(name as Key, copies);
  expect(queue.size).toBe(6);
  expect(queue.take(9, 0).join("")).toBe("efdcab");
});

test("is busy above 5,000 keys, full with 50,000, and has room for 10,000 retries", () => {
  const queue = new RepairQueue(unwired().repairQueue);
  while (!queue.isBusy) queue.add(`${queue.size}` as Key, 7);
  expect(queue.size).toBe(5_001);
  while (!queue.isFull) queue.add(`${queue.size}` as Key, 7);
  while (queue.retry(`${queue.waitingForRetry}` as Key, 1, 0));
  expect(queue.add(A, 6)).toBe(true);
  expect(queue.add(A, 5)).toBe(true);
  expect(queue.size).toBe(50_000);
  expect(queue.waitingForRetry).toBe(10_000);
});
