import { CaskError, type ErrorCode } from "../../src/core/errors.ts";
import type { ObjectVersion } from "../../src/metadata/object-version.ts";
import { CacheObjects } from "../../src/objects/cache-objects.ts";
import { Steps } from "../conformance/steps.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";
import { stub } from "../support/fakes/stub.ts";

const never = () => new Promise<never>(() => undefined);
const version = (id: string, ...keys: string[]) =>
  ({ id, details: { parts: keys.map((key) => ({ key })) } }) as unknown as ObjectVersion;
const { signal } = new AbortController();

/** `others`: the keys that each other node has; null if it does not respond. */
function setUp(others: ReadonlyArray<readonly string[] | null> = []) {
  const clock = new ManualClock();
  const objects = {
    find: jest.fn(async () => version("elsewhere")),
    current: jest.fn((): ObjectVersion | null => null),
    uploads: { store: async ({ id, file }: { id: string; file: object }) => ({ row: { ...file, id } }) },
  };
  const replicator = { write: async () => undefined, decide: jest.fn(async () => undefined as unknown) };
  const written: string[] = [];
  const metastore = {
    newId: () => "new",
    clock,
    write: async (name: string, id: string) => written.push(`${name} ${id}`),
  };
  const nodeWith = (keys: readonly string[] | null) => {
    const has = async (asked: readonly string[]) =>
      keys ? asked.map((key) => ({ state: keys.includes(key) ? "present" : "absent" })) : never();
    return { live: true, peer: { has } };
  };
  const ownNode = nodeWith(["own"]);
  const view = () => ({ ownNode, nodes: [ownNode, ...others.map(nodeWith)] });
  const cacheObjects = new CacheObjects({ objects, replicator, metastore, view, clock } as never);
  const put = () => {
    const file = { bucket: "cache", name: "a", type: null, headers: {}, metadata: {}, expiresMs: null };
    return cacheObjects.put(file, true, {} as never, signal);
  };
  return { clock, objects, replicator, cacheObjects, written, put };
}

test.each<[string, string[], Array<string[] | null>, boolean]>([
  ["this node has all", ["own"], [], true],
  ["nodes have them together", ["own", "1", "2"], [["1"], ["2"]], true],
  ["a silent node is not needed", ["1"], [null, ["1"]], true],
  ["all have responded and one is missing", ["1", "2"], [["1"], ["1"]], false],
  ["there are no other nodes", ["1"], [], false],
])("knows at once whether blobs can be read if %s", async (_when, keys, others, expected) => {
  const { cacheObjects } = setUp(others);
  expect(await cacheObjects.areReadable([version("a", ...keys)])).toBe(expected);
});

test("blobs that only a silent node may have count as missing after half a second", async () => {
  const { cacheObjects, clock } = setUp([null]);
  const readable = cacheObjects.areReadable([version("a", "1")]);
  await clock.advance(500);
  expect(await readable).toBe(false);
});

test("a silent node delays one request in ten seconds", async () => {
  const { cacheObjects, clock, objects } = setUp();
  objects.find.mockImplementation(never);
  const first = cacheObjects.find("cache", "a");
  await clock.advance(500);
  expect(await first).toBeNull();
  await clock.advance(9_999);
  expect(await cacheObjects.find("cache", "a")).toBeNull();
  objects.current.mockReturnValueOnce(version("here"));
  expect((await cacheObjects.find("cache", "a"))?.id).toBe("here");
  await clock.advance(1);
  objects.find.mockResolvedValue(version("elsewhere"));
  expect((await cacheObjects.find("cache", "a"))?.id).toBe("elsewhere");
});

test.each<[string, ErrorCode, string | null, string[] | null]>([
  ["stores an entry while it is uncertain whether another node has it", "DONT_KNOW", null, ["publish new"]],
  ["stores an entry that is shown already, because the answer was late", "PEER_SLOW", "new", ["publish new"]],
  ["rejects an entry that exists on this node", "DONT_KNOW", "other", null],
  ["rejects an entry that exists on another node", "PRECONDITION_FAILED", null, null],
])("%s", async (_what, code, shown, expected) => {
  const { objects, replicator, put, written } = setUp();
  objects.find.mockRejectedValue(new CaskError("NOT_FOUND", "why"));
  replicator.decide.mockRejectedValue(new CaskError(code, "why"));
  objects.current.mockReturnValueOnce(null).mockReturnValueOnce(null);
  objects.current.mockReturnValue(shown === null ? null : version(shown));
  if (expected === null) await expect(put()).rejects.toMatchObject({ code: "PRECONDITION_FAILED" });
  else await put();
  expect(written).toEqual(expected ?? ["abandon new"]);
});

test.each([
  ["a", true, "open", "store publish write"],
  ["a", false, "live", "store publish write"],
  ["a", false, "gone", "store publish !INTERNAL"],
  ["", true, "open", "!BAD_REQUEST"],
])("the entry %j (published now: %s, %s) needs one replica", async (name, isPublished, state, expected) => {
  const steps = new Steps();
  const metastore = {
    newId: () => "1",
    write: (call: string) => steps.take(call, [], isPublished),
    table: { version: () => ({ state }) },
  };
  const cacheObjects = new CacheObjects(
    stub({
      metastore,
      objects: { uploads: steps.slow({ store: { row: {} } }) },
      replicator: steps.slow({ write: new Error("ignored") }),
      clock: new ManualClock(),
    }),
  );
  expect(await steps.of(() => cacheObjects.put(stub({ name }), false, stub({}), signal))).toBe(expected);
  if (!expected.includes("!"))
    expect(steps.args).toMatchObject({ store: [{}, { quorum: 1 }, signal], write: [{ needs: "nothing", quorum: 1 }] });
});

test("asks for 1,000 keys at a time, and waits for no node that has failed", async () => {
  const has = jest.fn(async (_keys: string[]) => []);
  const view = () => ({
    ownNode: { peer: { has } },
    nodes: [
      { live: true, peer: { has: () => Promise.reject(new Error("down")) } },
      { live: false, peer: { has } },
    ],
  });
  const file = version("a", ...Array.from({ length: 2_000 }, (_, i) => `${i}`));
  expect(await new CacheObjects(stub({ view, clock: new ManualClock() })).areReadable([file])).toBe(false);
  expect(has.mock.calls.map(([keys]) => keys.length)).toEqual([1_000, 1_000]);
});
