import { ClusterClock } from "../../../../src/model/metadata/store/cluster-clock.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";

const HOUR_MS = 3_600_000;

/** The clock of node "a", whose own time is 0, among nodes with these other times. */
function clockAmong(othersMs: readonly number[], { silent = 0, joined = true } = {}) {
  const own = new ManualClock();
  own.wallMs = () => own.nowMs();
  const names = ["b", "c", "d", "e"].slice(0, othersMs.length + silent);
  const view = () => ({ self: "a", joined, nodes: ["a", ...names].map((uuid) => ({ uuid })) }) as never;
  const clock = new ClusterClock(own, view);
  for (const [i, ms] of othersMs.entries()) clock.compare(names[i] as string, own.nowMs() + ms, own.nowMs());
  return { own, clock };
}

it.each([
  ["the middle one of three", [HOUR_MS, 1_000], 1_000],
  ["its own if it is alone", [], 0],
  ["the earlier one of two, so that files expire too late rather than too early", [HOUR_MS], 0],
  ["most others if its own is wrong", [HOUR_MS, HOUR_MS], HOUR_MS],
])("takes %s", (_, others, expected) => {
  const { own, clock } = clockAmong(others);
  expect(clock.certainMs()).toBe(own.nowMs() + expected);
  expect(clock.isOwnWrong).toBe(expected === HOUR_MS);
});

it.each([
  ["none if one of two others is wrong", [HOUR_MS, 0], 0],
  ["its own error if it is outvoted", [-HOUR_MS, -HOUR_MS], HOUR_MS],
  ["the difference if nobody can outvote", [HOUR_MS], HOUR_MS],
  ["none if it is alone", [], 0],
])("reports as its skew %s", (_, others, expected) => {
  expect(clockAmong(others).clock.ownSkewMs).toBe(expected);
});

it("reports a skew that begins while old comparisons still decide the time", async () => {
  const { own, clock } = clockAmong([0, 0, 0]);
  expect(clock.ownSkewMs).toBe(0);
  await own.advance(120_000);
  clock.compare("b", own.nowMs() + HOUR_MS, own.nowMs());
  clock.compare("c", own.nowMs(), own.nowMs());
  expect(clock.ownSkewMs).toBe(0);
  clock.compare("c", own.nowMs() + HOUR_MS, own.nowMs());
  expect(clock.certainMs()).toBe(own.nowMs());
  expect(clock.ownSkewMs).toBe(HOUR_MS);
});

it("reports no skew if the only clock that an idle node has compared lately is the wrong one", async () => {
  const { own, clock } = clockAmong([HOUR_MS, 0]);
  expect(clock.ownSkewMs).toBe(0);
  await own.advance(120_000);
  clock.compare("b", own.nowMs() + HOUR_MS, own.nowMs());
  expect(clock.ownSkewMs).toBe(0);
});

it("takes the later one of two for new objects", () => {
  const { own, clock } = clockAmong([HOUR_MS]);
  expect(clock.newMs()).toBe(own.nowMs() + HOUR_MS);
  expect(clock.isOwnWrong).toBe(false); // one of them is
});

it.each([
  ["half of the clocks are unknown", { silent: 2 }],
  ["it has not joined its neighbors", { joined: false }],
])("is uncertain while %s", (_, options) => {
  expect(clockAmong([0], options).clock.certainMs()).toBeNull();
});

it("keeps what more clocks have said for an hour", async () => {
  const { own, clock } = clockAmong([HOUR_MS, HOUR_MS]);
  expect(clock.certainMs()).toBe(own.nowMs() + HOUR_MS);
  await own.advance(HOUR_MS);
  expect(clock.certainMs()).toBe(own.nowMs() + HOUR_MS);
  await own.advance(1);
  expect(clock.certainMs()).toBeNull();
});

it("compares the others again after its own clock was set, or the machine was suspended", () => {
  const { own, clock } = clockAmong([0, 0]);
  expect(clock.certainMs()).not.toBeNull();
  own.wallMs = () => own.nowMs() + HOUR_MS;
  expect(clock.certainMs()).toBeNull();
});

it.each([
  ["ends no file early", HOUR_MS, { certain: 0, new: HOUR_MS }],
  ["makes no new file old", -HOUR_MS, { certain: -HOUR_MS, new: 0 }],
])("%s if two wrong clocks of five are most of those that it knows", (_, wrongMs, expected) => {
  const { own, clock } = clockAmong([wrongMs, wrongMs], { silent: 2 });
  expect({ certain: clock.certainMs()! - own.nowMs(), new: clock.newMs()! - own.nowMs() }).toEqual(expected);
});

it.each([0, HOUR_MS, -HOUR_MS])("keeps a difference of %i ms after answers that took long", async (offsetMs) => {
  const { own, clock } = clockAmong([offsetMs, offsetMs]);
  const askedMs = own.nowMs();
  await own.advance(9_000);
  for (const name of ["b", "c"]) clock.compare(name, askedMs + 4_000 + offsetMs, askedMs);
  expect(clock.newMs()).toBe(own.nowMs() + offsetMs);
});

it("follows clocks that were set", () => {
  const { own, clock } = clockAmong([HOUR_MS, HOUR_MS]);
  for (const name of ["b", "c"]) clock.compare(name, own.nowMs() + 500, own.nowMs());
  expect(clock.newMs()).toBe(own.nowMs() + 500);
});

it.each([
  [60_000, 60_000],
  [60_001, null],
])("a comparison that is %i ms old gives the time %s", async (ms, expected) => {
  const { own, clock } = clockAmong([0]);
  await own.advance(ms);
  expect(clock.certainMs()).toBe(expected);
});

it.each([
  [5_000, 0],
  [5_001, null],
])("after a jump of its own clock by %i ms, the time is %s until the next comparison", (ms, expected) => {
  const { own, clock } = clockAmong([0]);
  own.wallMs = () => ms;
  expect(clock.certainMs()).toBe(expected);
  own.wallMs = () => 3 * ms;
  clock.compare("b", 7, 0);
  expect(clock.certainMs()).toBe(7);
});

test.each([-86_400_000, 86_400_000])(
  "slow answers let no file expire early if the own clock is off by %i ms",
  (offMs) => {
    const RIGHT_MS = 1_700_000_000_000;
    const view = () => ({ self: "a", joined: true, nodes: [..."abc"].map((uuid) => ({ uuid })) }) as never;
    const clock = new ClusterClock({ nowMs: () => 10_000, wallMs: () => RIGHT_MS + offMs }, view);
    const errorsAfter = (oneWayMs: number) => {
      for (const uuid of "bc") clock.compare(uuid, RIGHT_MS - oneWayMs, 10_000 - 2 * oneWayMs);
      return [clock.certainMs()! - RIGHT_MS, clock.newMs()! - RIGHT_MS];
    };
    expect([4_000, 1, 4_000].map(errorsAfter)).toEqual([
      [-4_000, 4_000],
      [-1, 1],
      [-1, 1],
    ]);
  },
);

test.each([-HOUR_MS, HOUR_MS])("a clock that is off by %i ms is outvoted everywhere only by live nodes", (offMs) => {
  const { clock } = clockAmong([offMs, 0]);
  const withLive = (live: string) => {
    const nodes = [..."abc"].map((uuid) => ({ uuid, live: live.includes(uuid) }));
    jest.spyOn(clock, "view").mockReturnValue({ self: "a", joined: true, nodes } as never);
    clock.assertAgreed();
    return () => clock.assertAgreedEverywhere();
  };
  expect(withLive("abc")).not.toThrow();
  expect(withLive("ab")).toThrow("differ by more than a minute");
  expect(withLive("ac")).not.toThrow();
});
