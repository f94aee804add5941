import { CaskError } from "../../src/core/errors.ts";
import { IncomingChanges } from "../../src/files/replication/incoming-changes.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";

/** A node that could not store a change of `docs/a`, which member b has. */
async function withFullDisk() {
  const clock = new ManualClock();
  const apply = async (parts: AsyncIterable<unknown>) => {
    for await (const _part of parts);
    throw new CaskError("NO_SPACE", "the disk is full");
  };
  const incoming = new IncomingChanges({ directory: { apply }, onRemoval: () => undefined, clock });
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
