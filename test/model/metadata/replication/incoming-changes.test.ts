import { CaskError } from "../../../../src/core/errors.ts";
import { IncomingChanges } from "../../../../src/model/metadata/replication/incoming-changes.ts";
import { listOf } from "../../../conformance/steps.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";
import { streamOf, stub } from "../../../support/fakes/stub.ts";
import { IDLE } from "../../../support/fakes/unwired.ts";

const NO_BACKLOG = { isHalfApplied: false, abandonIf: async () => undefined } as never;

/** A node that could not store a change of `docs/a`, which member b has. */
async function withFullDisk() {
  const clock = new ManualClock();
  const apply = async (parts: AsyncIterable<unknown> | Iterable<unknown>) => {
    for await (const _part of parts);
    throw new CaskError("NO_SPACE", "the disk is full");
  };
  const incoming = new IncomingChanges({
    ...IDLE.incoming,
    metastore: { apply, table: {} as never, backlog: NO_BACKLOG },
    onRemoval: () => undefined,
    clock,
  });
  const answer = [{ versions: [{ bucket: "docs", name: "a" }], end: {} }] as never;
  await expect(incoming.store("b", (use) => use(answer, () => undefined))).rejects.toThrow("full");
  return { incoming, clock };
}

test("remembers a change that it could not store while the next answer is on its way", async () => {
  const { incoming, clock } = await withFullDisk();
  void incoming.store("b", () => new Promise(() => undefined));
  await clock.advance(5_000);
  expect(["a", "b"].map((name) => incoming.mayBeNewer("docs", name))).toEqual([true, false]);
});

test("forgets it only when its member has failed, and it has all changes of another one", async () => {
  const { incoming } = await withFullDisk();
  await incoming.store("c", async () => undefined);
  await expect(incoming.store("b", () => Promise.reject(new Error("refused")))).rejects.toThrow("refused");
  expect(incoming.mayBeNewer()).toBe(true);
  await incoming.store("c", async () => undefined);
  expect(incoming.mayBeNewer()).toBe(false);
});

function receiving(failure?: Error) {
  const clock = new ManualClock();
  const onRemoval = jest.fn();
  const apply = (parts: AsyncIterable<unknown>) => listOf(parts).then(() => failure && Promise.reject(failure));
  const incoming = new IncomingChanges(
    stub({ ...IDLE.incoming, metastore: { apply, table: {} as never, backlog: NO_BACKLOG }, onRemoval, clock }),
  );
  const receive = (versions: object[]) =>
    incoming.store("b", (use) => use(stub(streamOf({ versions, end: {} })), jest.fn()));
  return { incoming, clock, onRemoval, receive };
}

test.each([
  [10_000, false],
  [10_001, true],
])(
  "with %i changes that are not stored, any name may be newer: %s, until their member is removed",
  async (count, mayBeNewer) => {
    const { incoming, receive } = receiving(new CaskError("STORAGE_FAILED", "EIO"));
    await expect(receive(Array.from({ length: count }, (_, name) => ({ bucket: "docs", name })))).rejects.toThrow(
      "EIO",
    );
    incoming.keepOnly(() => true);
    expect(incoming.mayBeNewer()).toBe(true);
    expect(incoming.mayBeNewer("docs", "other")).toEqual(mayBeNewer);
    incoming.keepOnly(() => false);
    expect(incoming.mayBeNewer()).toBe(false);
  },
);

test.each([
  ["", "purged-files", 1],
  ["", "blobs/a", 1],
  ["", "buckets/a", 0],
  ["docs", "blobs/a", 0],
])("a change of %j %s wakes the removal %i times", async (bucket, name, count) => {
  const { clock, onRemoval, receive } = receiving();
  await receive([{ bucket, name }]);
  expect(onRemoval.mock.calls.length).toEqual(count);
  expect(clock.pendingTimers).toBe(0);
});

test("remembers such a change through several answers that end early", async () => {
  const { incoming } = await withFullDisk();
  for (let i = 0; i < 3; i++) {
    await expect(incoming.store("b", (use) => use([] as never, () => undefined))).rejects.toThrow("full");
  }
  expect(incoming.mayBeNewer("docs", "a")).toBe(true);
});
