import { CaskError } from "../../src/core/errors.ts";
import { DELETED_BLOBS, PURGED_FILES } from "../../src/files/directory/schema.ts";
import { SYSTEM_BUCKET } from "../../src/files/file-version.ts";
import { IncomingChanges, LONG_ANSWER_PARTS_COUNT } from "../../src/files/replication/incoming-changes.ts";
import type { ChangesPart } from "../../src/peer/directory-protocol.ts";
import { ManualClock, settle } from "../support/fakes/manual-clock.ts";
import { isPending, streamOf, stub } from "../support/fakes/stub.ts";

const partOf = (name: string, more = {}, bucket = "docs") =>
  stub<ChangesPart>({ versions: [{ bucket, name }], ...more });
const SHORT = [partOf("a", { end: {} })];
const LONG = Array.from({ length: LONG_ANSWER_PARTS_COUNT }, () => partOf("a"));

function setUp() {
  const [clock, onRemoval, write] = [new ManualClock(), jest.fn(), jest.fn()];
  const apply = async (parts: AsyncIterable<ChangesPart>) => {
    for await (const _part of parts);
    await write();
  };
  const incoming = new IncomingChanges({ directory: stub({ apply }), onRemoval, clock });
  const store = (uuid: string, parts: ChangesPart[]) =>
    incoming.store(uuid, (use) => use(streamOf(...parts), jest.fn()));
  const uncertain = () => ["a", "b"].filter((name) => incoming.mayBeNewer("docs", name));
  return { clock, onRemoval, write, incoming, store, uncertain };
}

test("names are uncertain while the disk is slow, and all of them after a further announcement", async () => {
  const { clock, write, incoming, store, uncertain } = setUp();
  write.mockImplementationOnce(() => clock.sleep(1_000));
  incoming.noteAnnouncement("x");
  const stored = store("x", SHORT);
  await clock.advance(499);
  expect(uncertain()).toEqual([]);
  await clock.advance(1);
  expect([uncertain(), incoming.mayBeNewer()]).toEqual([["a"], true]);
  incoming.noteAnnouncement("x");
  expect(uncertain()).toEqual(["a", "b"]);
  await clock.advance(500);
  await stored;
  expect(uncertain()).toEqual(["a", "b"]);
  await store("x", SHORT);
  expect([uncertain(), clock.pendingTimers]).toEqual([[], 0]);
});

test.each([
  ["NO_SPACE", SHORT, ["a"]],
  ["STORAGE_FAILED", LONG, ["a"]],
  ["PEER_FAILED", SHORT, []],
  ["PEER_FAILED", LONG, []],
] as const)(
  "only the own disk keeps names uncertain after the answer of another member (%s, %#)",
  async (code, parts, names) => {
    const { write, incoming, store, uncertain } = setUp();
    write.mockRejectedValueOnce(new CaskError(code, ""));
    await expect(store("x", parts)).rejects.toMatchObject({ code });
    await store("y", SHORT);
    incoming.keepOnly(() => true);
    expect(uncertain()).toEqual(names);
    incoming.keepOnly(() => false);
    expect(uncertain()).toEqual([]);
  },
);

test("a second long answer waits for the first, and its member may fail meanwhile", async () => {
  const { clock, write, incoming, store, uncertain } = setUp();
  write.mockImplementationOnce(() => clock.sleep(100));
  const first = store("x", LONG);
  await settle();
  const ask = jest
    .fn()
    .mockImplementationOnce((use) => use(streamOf(...LONG), jest.fn()))
    .mockRejectedValue(new Error("down"));
  const second = incoming.store("y", ask);
  expect([await isPending(second), uncertain()]).toEqual([true, ["a", "b"]]);
  await clock.advance(100);
  await first;
  await expect(second).rejects.toThrow("down");
  await store("x", LONG);
  expect(uncertain()).toEqual([]);
});

test.each([
  [SYSTEM_BUCKET, `${DELETED_BLOBS}a`, 1],
  [SYSTEM_BUCKET, PURGED_FILES, 1],
  [SYSTEM_BUCKET, "a", 0],
  ["docs", PURGED_FILES, 0],
])("a change of %s/%s starts %i removals", async (bucket, name, count) => {
  const { store, onRemoval } = setUp();
  await store("x", [partOf(name, {}, bucket), ...SHORT]);
  expect(onRemoval).toHaveBeenCalledTimes(count);
});
