import { ClusterClock } from "../../../../src/model/metadata/store/cluster-clock.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";
import { stub } from "../../../support/fakes/stub.ts";

/** A node whose two members are an hour ahead. */
async function setUp() {
  const own = new ManualClock();
  const view = () => stub<never>({ self: "a", joined: true, nodes: [..."abc"].map((uuid) => ({ uuid })) });
  const clock = new ClusterClock(own, view);
  const compare = (aheadMs: number) => {
    for (const uuid of "bc") clock.compare(uuid, own.wallMs() + aheadMs, own.nowMs());
  };
  await own.advance(100_000);
  compare(3_600_000);
  expect(clock.certainMs()).toBe(own.wallMs() + 3_600_000);
  return { own, clock, compare };
}

test.each([
  [60_000, false],
  [60_001, true],
  [-60_000, false],
  [-60_001, true],
])("follows clocks that are corrected to a difference of %i ms", async (ms, isWrong) => {
  const { own, clock, compare } = await setUp();
  compare(ms);
  expect(clock.wallMs() - own.wallMs()).toEqual(ms);
  expect(clock.isOwnWrong).toEqual(isWrong);
});

test("keeps the time of silent members for an hour", async () => {
  const { own, clock } = await setUp();
  await own.advance(3_600_000);
  expect(clock.certainMs()).not.toBeNull();
  await own.advance(1);
  expect(clock.certainMs()).toBeNull();
});
