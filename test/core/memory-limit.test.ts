import type { MemoryUse } from "../../src/core/memory/memory-limit.ts";
import { MemoryLimit } from "../../src/core/memory/memory-limit.ts";

test("releases the memory of the oldest entries, as many as needed, when the limit is exceeded", () => {
  const limit = new MemoryLimit(100);
  const givenUp: string[] = [];
  const begin = (name: string) => {
    const use = limit.begin(() => {
      givenUp.push(name);
      use.end();
    });
    return use;
  };
  const [a, b, c] = ["a", "b", "c"].map(begin);
  a?.add(40);
  b?.add(40);
  c?.add(20);
  expect(givenUp).toEqual([]);
  c?.add(50);
  expect(givenUp).toEqual(["a", "b"]);
  c?.end();
  begin("d").add(100);
  expect(givenUp).toEqual(["a", "b"]);
});

test("stops releasing exactly at the limit, and asks no entry that has ended", () => {
  const limit = new MemoryLimit(10);
  const giveUp = jest.fn();
  limit.begin(giveUp).end();
  const oldest: MemoryUse = limit.begin(() => oldest.end());
  const newest = limit.begin(giveUp);
  oldest.add(5);
  newest.add(10);
  expect(giveUp).not.toHaveBeenCalled();
  oldest.end();
  newest.add(1);
  expect(giveUp).toHaveBeenCalledTimes(1);
});
