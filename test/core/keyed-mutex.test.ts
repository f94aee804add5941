import * as fc from "fast-check";
import { KeyedMutex } from "../../src/core/async/keyed-mutex.ts";
import { settle } from "../support/fakes/manual-clock.ts";

test("runs tasks of one key one at a time and in order, without delaying other keys", async () => {
  await fc.assert(
    fc.property(fc.array(fc.constantFrom("a", "b", "c"), { maxLength: 30 }), async (keys) => {
      const mutex = new KeyedMutex();
      const running = new Set<string>();
      const done: Array<readonly [string, number]> = [];
      await Promise.all(
        keys.map((key, i) =>
          mutex.run(key, async () => {
            expect(running.has(key)).toBe(false);
            running.add(key);
            await new Promise((resolve) => setImmediate(resolve));
            running.delete(key);
            done.push([key, i]);
          }),
        ),
      );
      for (const key of ["a", "b", "c"]) {
        const order = done.filter(([each]) => each === key).map(([, i]) => i);
        expect(order).toEqual([...order].sort((x, y) => x - y));
      }
      expect(done).toHaveLength(keys.length);
      expect(mutex.size).toBe(0);
    }),
    { numRuns: 30 },
  );
});

test("continues with other keys while the task of one key hangs", async () => {
  const mutex = new KeyedMutex();
  void mutex.run("a", () => new Promise(() => undefined));
  let second = false;
  void mutex.run("a", async () => {
    second = true;
  });
  expect(await mutex.run("b", async () => "done")).toBe("done");
  await settle();
  expect(second).toBe(false);
  expect(mutex.size).toBe(1);
});

test("reports a failure only to its caller, and runs the next task", async () => {
  const mutex = new KeyedMutex();
  const failing = mutex.run("a", async () => {
    throw new Error("broken");
  });
  const next = mutex.run("a", async () => "next");
  await expect(failing).rejects.toThrow("broken");
  expect(await next).toBe("next");
  expect(mutex.size).toBe(0);
});
