import { Semaphore } from "../../src/core/async/semaphore.ts";
import { settle } from "../support/fakes/manual-clock.ts";

function holdable() {
  let release!: () => void;
  const held = new Promise<void>((resolve) => {
    release = resolve;
  });
  return { held, release };
}

test("runs a limited number of tasks at a time, and the others in order", async () => {
  const gate = new Semaphore("test", 2, 10);
  const began: number[] = [];
  const holds = [0, 1, 2, 3].map(() => holdable());
  const runs = holds.map(({ held }, i) =>
    gate.run(async () => {
      began.push(i);
      await held;
    }),
  );
  await settle();
  expect(began).toEqual([0, 1]);
  holds[1]?.release();
  await settle();
  expect(began).toEqual([0, 1, 2]);
  for (const { release } of holds) release();
  await Promise.all(runs);
  expect(began).toEqual([0, 1, 2, 3]);
});

test("rejects with OVERLOADED if its queue is full", async () => {
  const gate = new Semaphore("test", 1, 1);
  const { held, release } = holdable();
  const first = gate.run(() => held);
  const second = gate.run(async () => "second");
  await expect(gate.run(async () => "third")).rejects.toMatchObject({ code: "OVERLOADED" });
  release();
  await first;
  expect(await second).toBe("second");
});

test("removes an aborted task from the queue, and frees the slot of a failed one", async () => {
  const gate = new Semaphore("test", 1, 5);
  const { held, release } = holdable();
  const first = gate.run(() => held);
  const controller = new AbortController();
  const aborted = gate.run(async () => "never", controller.signal);
  const failing = gate.run(async () => {
    throw new Error("broken");
  });
  const last = gate.run(async () => "last");
  controller.abort(new Error("gone"));
  await expect(aborted).rejects.toThrow("gone");
  release();
  await first;
  await expect(failing).rejects.toThrow("broken");
  expect(await last).toBe("last");
});

test("refused tasks leave the queue, so that others can wait", async () => {
  const gate = new Semaphore("test", 1, 1);
  const { held, release } = holdable();
  const first = gate.run(() => held);
  const refused = expect(gate.run(async () => "never")).rejects.toThrow("refused");
  gate.refuseWaiting(new Error("refused"));
  await refused;
  const next = gate.run(async () => "next");
  release();
  await first;
  expect(await next).toBe("next");
});

test("does not run a task that is aborted already", async () => {
  await expect(new Semaphore("test", 1, 1).run(async () => 1, AbortSignal.abort("gone"))).rejects.toBe("gone");
});
