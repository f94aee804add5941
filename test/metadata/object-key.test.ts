import { CaskError } from "../../src/core/errors.ts";
import { checkObjectKey, keyAfter } from "../../src/metadata/object-key.ts";
import { UniqueObjects } from "../../src/objects/unique-objects.ts";
import { Steps } from "../conformance/steps.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";
import { outcomeOf, stub } from "../support/fakes/stub.ts";
import { replicatorStub } from "../support/metadata/replicator.ts";

const END = "\u{10ffff}";

test.each([
  ["", "", "/", ""],
  ["a", "", "/", "a\0"],
  ["a/b", "", "", "a/b\0"],
  ["a/b", "", "/", "a0"],
  ["/a", "", "/", "0"],
  ["a/b", "a/", "/", "a/b\0"],
  ["a/b/c", "a/", "/", "a/b0"],
  [END, "", END, END.repeat(257)],
  ["b/c", "a/", "/", "b/c\0"],
])("after %j, a list of %j with the delimiter %j continues at %j", (last, prefix, delimiter, from) => {
  expect(keyAfter(last, prefix, delimiter)).toBe(from);
});

test("an object key has at most 1,024 bytes, and stays in its bucket", () => {
  const check = (name: string) => outcomeOf(() => checkObjectKey(name));
  expect(["ä".repeat(512), "a/../b", "./a"].filter(check)).toEqual([]);
  expect([`${"ä".repeat(512)}a`, "a/..", "./", "../a/b"].map(check)).toEqual(Array(4).fill("BAD_REQUEST"));
});

describe("an object key that is used once", () => {
  const UNIQUE = `a_${"0".repeat(40)}`;
  const filesWith = (steps: Steps, hasDeleteMarker = false) =>
    new UniqueObjects(
      stub({
        clock: new ManualClock(),
        objects: steps.slow({ put: null, find: new CaskError("DONT_KNOW", "") }),
        replicator: replicatorStub(steps),
        metastore: {
          ...steps.slow({ write: null }),
          newId: () => "1",
          table: { hasDeleteMarker: () => hasDeleteMarker },
        },
      }),
    );

  test.each([
    [UNIQUE, false, "find write spread"],
    ["a", false, "find !DONT_KNOW"],
    [UNIQUE, true, "find write spread"],
  ])("can be deleted while nodes are silent: %s, deleted before: %s", async (name, hasDeleteMarker, expected) => {
    const steps = new Steps();
    expect(await steps.of(() => filesWith(steps, hasDeleteMarker).remove(name))).toBe(expected);
  });

  test("needs room for the time and the hash", async () => {
    const [steps, { signal }] = [new Steps(), new AbortController()];
    const put = (name: string) => steps.of(() => filesWith(steps).put(name, undefined, stub({}), signal));
    expect([
      await put("a".repeat(972)),
      await put("a".repeat(973)),
      await put(UNIQUE.padStart(1_024, "a")),
      steps.args["put"]?.[2],
    ]).toEqual(["put", "!BAD_REQUEST", "put", signal]);
  });
});
