import { hedge } from "../../src/core/async/hedge.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";

type Script = Record<string, { afterMs: number; answer: string | null | Error }>;

function run(script: Script, options: { delayMs?: number; timeoutMs?: number; signal?: AbortSignal } = {}) {
  const clock = new ManualClock();
  const begun: string[] = [];
  const aborted: string[] = [];
  const discarded: string[] = [];
  const outcome = hedge<string, string>({
    candidates: Object.keys(script),
    attempt: async (name, signal) => {
      begun.push(`${name}@${clock.nowMs()}`);
      signal.addEventListener("abort", () => aborted.push(name));
      const { afterMs, answer } = script[name] as Script[string];
      await clock.sleep(afterMs);
      if (answer instanceof Error) throw answer;
      return answer;
    },
    delayMs: options.delayMs ?? 100,
    ...(options.timeoutMs === undefined ? {} : { timeoutMs: options.timeoutMs }),
    discard: (result) => discarded.push(result),
    clock,
    signal: options.signal,
  });
  return { clock, outcome, begun, aborted, discarded };
}

test("returns the first result without asking another candidate", async () => {
  const { clock, outcome, begun } = run({ a: { afterMs: 10, answer: "A" }, b: { afterMs: 10, answer: "B" } });
  await clock.advance(10);
  expect((await outcome).result).toBe("A");
  expect(begun).toEqual(["a@0"]);
  expect(clock.pendingTimers).toBe(0);
});

test("overtakes a slow candidate, aborts it, and discards its late result", async () => {
  const { clock, outcome, begun, aborted, discarded } = run({
    a: { afterMs: 5_000, answer: "A" },
    b: { afterMs: 10, answer: "B" },
  });
  await clock.advance(110);
  expect((await outcome).result).toBe("B");
  expect(begun).toEqual(["a@0", "b@100"]);
  expect(aborted).toEqual(["a"]);
  await clock.advance(5_000);
  expect(discarded).toEqual(["A"]);
});

test("neither asks another candidate nor times out while one makes progress", async () => {
  const clock = new ManualClock();
  const asked: string[] = [];
  const outcome = hedge<string, string>({
    candidates: ["a", "b"],
    attempt: async (name, _signal, onProgress) => {
      asked.push(name);
      for (let i = 0; i < 10; i++) {
        await clock.sleep(99);
        onProgress();
      }
      return name;
    },
    delayMs: 100,
    timeoutMs: 300,
    discard: () => undefined,
    clock,
  });
  await clock.advance(990);
  expect((await outcome).result).toBe("a");
  expect(asked).toEqual(["a"]);
  expect(clock.pendingTimers).toBe(0);
});

test("asks the next candidate immediately after a failure or an absence", async () => {
  const { clock, outcome, begun } = run({
    a: { afterMs: 5, answer: new Error("broken") },
    b: { afterMs: 5, answer: null },
    c: { afterMs: 5, answer: "C" },
  });
  await clock.advance(15);
  const { result, failed } = await outcome;
  expect(result).toBe("C");
  expect(failed.map(({ candidate }) => candidate)).toEqual(["a"]);
  expect(begun).toEqual(["a@0", "b@5", "c@10"]);
});

test("returns no result when all candidates have responded without success", async () => {
  const { clock, outcome } = run({ a: { afterMs: 5, answer: null }, b: { afterMs: 5, answer: new Error("no") } });
  await clock.advance(10);
  expect(await outcome).toMatchObject({ result: null, failed: [{ candidate: "b" }] });
});

test("returns immediately if there are no candidates", async () => {
  expect(await run({}).outcome).toEqual({ result: null, failed: [] });
});

test("gives up after its timeout, and does not list silent candidates as failed", async () => {
  const { clock, outcome, aborted } = run({ a: { afterMs: 9_999, answer: "A" } }, { timeoutMs: 300 });
  await clock.advance(300);
  expect(await outcome).toEqual({ result: null, failed: [] });
  expect(aborted).toEqual(["a"]);
});

test("rejects with the reason of the caller's abort", async () => {
  const controller = new AbortController();
  const { outcome, aborted } = run({ a: { afterMs: 9_999, answer: "A" } }, { signal: controller.signal });
  controller.abort(new Error("gone"));
  await expect(outcome).rejects.toThrow("gone");
  expect(aborted).toEqual(["a"]);
});

test("asks nobody if the caller has aborted already", async () => {
  const { outcome, begun } = run({ a: { afterMs: 1, answer: "A" } }, { signal: AbortSignal.abort("gone") });
  await expect(outcome).rejects.toBe("gone");
  expect(begun).toEqual([]);
});
