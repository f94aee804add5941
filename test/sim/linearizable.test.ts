import * as fc from "fast-check";
import {
  after,
  contradictionIn,
  isLinearizable,
  type Operation,
  type Shown,
} from "../support/sim/consistency/linearizable.ts";

/** "1-4 put a if absent", "5-6 get -", "2-3 refused put b if a", and "1- put -" without an answer. "-" is no file. */
function historyOf(...lines: string[]): Operation[] {
  return lines.map((text) => {
    const [, begin, end, refused, verb, value, expected] =
      /^(\d+)-(\d*) (refused )?(get|put) (\S+)(?: if (\S+))?$/.exec(text) ?? [];
    return {
      text,
      kind: verb === "get" ? "read" : "change",
      value: value === "-" ? null : (value as string),
      expected,
      outcome: end === "" ? "unknown" : refused ? "refused" : "done",
      begin: Number(begin),
      end: end === "" ? Infinity : Number(end),
    };
  });
}

test.each([
  ["a read during an upload shows either file", ["1-2 put a", "3-8 put b", "4-5 get a", "6-7 get b"]],
  ["a change without an answer takes effect much later", ["1- put a", "2-3 put b", "4-5 get b", "6-7 get a"]],
  ["a change without an answer never takes effect", ["1- put a", "2-3 get -"]],
  ["a change without an answer explains a refusal", ["1- put a", "2-3 refused put b if absent"]],
  ["a deletion lies between two winners", ["1-5 put a if absent", "2-6 put b if absent", "3-4 put -"]],
])("accepts that %s", (_what, lines) => {
  expect(contradictionIn(historyOf(...lines))).toBeNull();
});

test.each([
  ["a condition undoes an upload", ["1-2 put a", "3-6 put b if a", "4-5 put c", "7-8 get b"]],
  ["a condition undoes a deletion", ["1-2 put a", "3-6 put b if a", "4-5 put -", "7-8 get b"]],
  ["a read shows a replaced file", ["1-2 put a", "3-4 put b", "5-6 get a"]],
  ["a condition has two winners", ["1-3 put a if absent", "2-4 put b if absent"]],
  ["reads go back in time", ["1-2 put a", "3-8 put b", "4-5 get b", "6-7 get a"]],
  ["a condition that holds is refused", ["1-2 put a", "3-4 refused put b if a"]],
  ["a change without an answer takes effect twice", ["1- put a", "2-3 get a", "4-5 put b", "6-7 get a"]],
  ["a change takes effect before it is sent", ["1-2 get a", "3- put a"]],
])("rejects that %s", (_what, lines) => {
  expect(isLinearizable(historyOf(...lines))).toBe(false);
});

test("shows only the reads that contradict each other, and nothing that came later", () => {
  const history = historyOf("1-2 put a", "3-4 get a", "5-6 put b", "7-8 get b", "9-10 get a", "11-12 put c");
  expect(contradictionIn(history)?.map(({ text }) => text)).toEqual(["1-2 put a", "5-6 put b", "9-10 get a"]);
});

test("agrees with trying all orders", async () => {
  const byAllOrders = (left: readonly Operation[], shown: Shown): boolean =>
    left.every(({ outcome }) => outcome === "unknown") ||
    left.some((next) => {
      const result = after(next, shown);
      if (result === undefined || left.some(({ end }) => end < next.begin)) return false;
      return byAllOrders(
        left.filter((each) => each !== next),
        result,
      );
    });
  const request = fc.record({
    begin: fc.nat(12),
    length: fc.nat(6),
    verb: fc.constantFrom("get", "put", "put", "refused put", "unknown"),
    value: fc.constantFrom("-", "a", "b"),
    condition: fc.constantFrom("", "", " if absent", " if present", " if a"),
  });
  const samples = await fc.sample(fc.array(request, { minLength: 2, maxLength: 7 }), { seed: 1, numRuns: 3_000 });
  const verdicts = samples.map((requests) => {
    const lines = requests.map(({ begin, length, verb, value, condition }) => {
      const span = `${2 * begin}-${verb === "unknown" ? "" : 2 * (begin + length) + 1}`;
      return `${span} ${verb === "unknown" ? "put" : verb} ${value}${verb === "get" ? "" : condition}`;
    });
    const history = historyOf(...lines);
    return { lines, found: isLinearizable(history), expected: byAllOrders(history, null) };
  });
  expect(verdicts.filter(({ found, expected }) => found !== expected)).toEqual([]);
  expect(verdicts.filter(({ found }) => found).length).toBeGreaterThan(300);
  expect(verdicts.filter(({ found }) => !found).length).toBeGreaterThan(300);
});
