import { CaskError, type ErrorCode } from "../../../src/core/errors.ts";
import type { ObjectVersion } from "../../../src/model/metadata/object-version.ts";
import { CacheObjects } from "../../../src/model/objects/cache-objects.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { slow, whileBlocked } from "../../support/fakes/slow.ts";
import { stub } from "../../support/fakes/stub.ts";
import { bodyOf, OBJECT, openObjectNodes, UNREAD_BODY } from "../../support/metadata/object-nodes.ts";

const never = () => new Promise<never>(() => undefined);
const version = (id: string, ...keys: string[]) =>
  ({ id, details: { parts: keys.map((key) => ({ key })) } }) as unknown as ObjectVersion;
const { signal } = new AbortController();

/** `others`: the keys that each other node has; null if it does not respond. */
function setUp(others: ReadonlyArray<readonly string[] | null> = []) {
  const clock = new ManualClock();
  const objects = {
    find: jest.fn(async () => version("elsewhere")),
    findUnguarded: jest.fn((): ObjectVersion | null => null),
    uploads: {
      followed: () => "",
      store: async ({ id, file }: { id: string; file: object }) => ({ row: { ...file, id } }),
    },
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
  objects.findUnguarded.mockReturnValueOnce(version("here"));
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
  objects.findUnguarded.mockReturnValueOnce(null).mockReturnValueOnce(null);
  objects.findUnguarded.mockReturnValue(shown === null ? null : version(shown));
  if (expected === null) await expect(put()).rejects.toMatchObject({ code: "PRECONDITION_FAILED" });
  else await put();
  expect(written).toEqual(expected ?? ["abandon new"]);
});

describe("an entry", () => {
  test("is known to peers when it is acknowledged", async () => {
    const { a, b } = await openObjectNodes();
    await a.cacheObjects.put(OBJECT, false, bodyOf("new"), signal);
    expect(await b.textOf(b.current())).toBe("new");
  });

  test.each([false, true])("needs only one node and one replica (written once: %s)", async (isOnce) => {
    const { a, drives, partition, finish } = await openObjectNodes();
    await partition();
    drives[1].onPut = "failing";
    await finish(a.cacheObjects.put(OBJECT, isOnce, bodyOf("new"), signal));
    expect(await a.textOf(a.current())).toBe("new");
  });

  test("that is written once is abandoned if another upload was first", async () => {
    const { a, b } = await openObjectNodes();
    const complete = slow();
    const uploading = whileBlocked(
      complete,
      () => a.cacheObjects.put(OBJECT, true, { ...bodyOf("second"), complete }, signal),
      () => b.put("first"),
    );
    await expect(uploading).rejects.toMatchObject({ code: "PRECONDITION_FAILED" });
    expect(a.metastore.table.uploads("docs")).toEqual([]);
    expect(await a.textOf(a.current())).toBe("first");
    await expect(a.cacheObjects.put(OBJECT, true, UNREAD_BODY, signal)).rejects.toThrow("already exists");
  });

  test("succeeds if it is published during its upload, and fails if it is abandoned", async () => {
    const { a, drives } = await openObjectNodes();
    const drive = jest.fn(drives[0].put.bind(drives[0]));
    drives[0].put = drive;
    const newId = jest.spyOn(a.metastore, "newId");
    const putDuring = (change: "publish" | "abandon") =>
      whileBlocked(
        drive,
        () => a.cacheObjects.put(OBJECT, false, bodyOf("new"), signal),
        () => a.metastore.write(change, newId.mock.results.at(-1)?.value),
      );
    await expect(putDuring("publish")).resolves.toBeUndefined();
    await expect(putDuring("abandon")).rejects.toMatchObject({ code: "INTERNAL" });
  });

  test("ends when its client leaves", async () => {
    const { a, expectAbortable } = await openObjectNodes();
    await expectAbortable((client) => a.cacheObjects.put(OBJECT, false, bodyOf("new"), client));
  });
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
