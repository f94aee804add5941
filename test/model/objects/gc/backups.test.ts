import { silentLogger } from "../../../../src/core/log.ts";
import { SystemRandom } from "../../../../src/core/random.ts";
import { MetadataStore } from "../../../../src/model/metadata/store/metadata-store.ts";
import { Backups } from "../../../../src/model/objects/gc/backups.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";
import { unwiredNode } from "../../../support/fakes/unwired-node.ts";

describe("a backup", () => {
  async function setUp() {
    const clock = new ManualClock(1_000_000);
    const metastore = await MetadataStore.open({
      hooks: unwiredNode().metastore,
      path: ":memory:",
      clock,
      random: new SystemRandom(),
      log: silentLogger(),
    });
    return { clock, metastore, backups: new Backups(metastore) };
  }

  test("is overdue after one and a half intervals", async () => {
    const { clock, backups } = await setUp();
    await backups.noteSaved({ problems: 0, everySeconds: 100 });
    expect(backups.last()?.age_seconds).toBe(0);
    await clock.advance(150_000);
    expect(backups.last()).toMatchObject({ age_seconds: 150, overdue: false });
    await clock.advance(1_000);
    expect(backups.last()?.overdue).toBe(true);
    await backups.expectNoMore();
    expect(backups.last()).toMatchObject({ age_seconds: 151, overdue: false });
  });

  test("that has only failed is overdue, whatever succeeds for other targets", async () => {
    const { schedules } = (await setUp()).backups;
    await schedules.note("/remote", { state: "failed", problems: 0, everySeconds: 100 });
    await schedules.note("/local", { state: "saved", problems: 0, everySeconds: 100 });
    await schedules.note("/once", { state: "failed", problems: 0 });
    const overdue = () => Object.fromEntries(schedules.list().map((each) => [each.target, each.overdue]));
    expect(overdue()).toEqual({ "/remote": true, "/local": false });

    await schedules.note("/remote", { state: "failed", problems: 0, everySeconds: null });
    expect(overdue()).toEqual({ "/local": false });
  });

  test("that is killed each time becomes overdue", async () => {
    const { clock, backups } = await setUp();
    for (const isOverdue of [false, false, true]) {
      await backups.schedules.note("/remote", { state: "running", problems: 0, everySeconds: 100 });
      expect(backups.schedules.list()).toMatchObject([{ overdue: isOverdue, ended: null }]);
      await clock.advance(100_000);
    }
  });

  test("from a clock that was ahead has the age 0", async () => {
    const { metastore, backups } = await setUp();
    await backups.noteSaved({ problems: 2, everySeconds: 100 });
    jest.spyOn(metastore.clock, "wallMs").mockReturnValue(995_000);
    expect(backups.last()).toMatchObject({ age_seconds: 0, overdue: false, problems: 2 });
  });

  test("releases its own hold and expired ones, but not that of another running backup", async () => {
    const { clock, metastore, backups } = await setUp();
    // A hold keeps garbage collection from removing what was deleted since a minute before the hold began.
    // These begin at 1,000, 1,300 and 1,600 seconds. At 1,900 seconds, the first is 15 minutes old and has expired.
    for (const id of ["killed", "own", "other"]) {
      await backups.hold(id);
      await clock.advance(300_000);
    }
    expect(backups.heldSinceMs()).toBe(1_240_000);
    await backups.release("own");
    expect(backups.heldSinceMs()).toBe(1_540_000);
    expect(metastore.table.verifyRecords().length).toBe(1);
  });

  test("protects objects deleted since a minute before its start, until its hold expires after 15 minutes", async () => {
    const { clock, metastore, backups } = await setUp();
    await backups.hold("a");
    await clock.advance(899_999);
    expect(backups.heldSinceMs()).toBe(940_000);
    await clock.advance(1);
    expect(backups.heldSinceMs()).toBe(Number.POSITIVE_INFINITY);

    // Releasing any hold also deletes the expired one, so it reports a failure of that write.
    jest.spyOn(metastore, "write").mockRejectedValue(new Error("full"));
    await expect(backups.release("another")).rejects.toThrow("full");
  });
});
