import {
  CALLS_PER_DRIVE,
  SIBLING_CALL_TIMEOUT_MS,
  SiblingCalls,
  siblingThreadCount,
  siblingThreads,
} from "../../../src/dht/storage/disk/sibling-calls.ts";
import { ManualClock, settle } from "../../support/fakes/manual-clock.ts";

function setUp(driveCount = 2) {
  const clock = new ManualClock();
  const threads = siblingThreads();
  const drives = Array.from({ length: driveCount }, (_, i) => new SiblingCalls(`/drive${i}`, threads, clock));
  const hanging: Array<(result: string) => void> = [];
  const hang = () => new Promise<string>((resolve) => hanging.push(resolve));
  return { clock, drives: drives as [SiblingCalls, SiblingCalls], hanging, hang };
}

const outcomeOf = (call: Promise<unknown>) => call.catch((error: Error) => error.message);

test("a hanging drive keeps only its own threads, and all of its callers get an error", async () => {
  const { clock, drives, hanging, hang } = setUp();
  const calls = Array.from({ length: 50 }, () => outcomeOf(drives[0].run(hang)));
  expect(await drives[1].run(async () => "read")).toBe("read");
  await clock.advance(SIBLING_CALL_TIMEOUT_MS);
  expect(new Set(await Promise.all(calls))).toEqual(new Set(["the drive of /drive0 does not respond"]));
  await expect(drives[0].run(hang)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
  expect(hanging).toHaveLength(CALLS_PER_DRIVE);
});

test("a late result is discarded, and the drive is used again", async () => {
  const { clock, drives, hanging, hang } = setUp();
  const discarded: string[] = [];
  const call = outcomeOf(drives[0].run(hang, (late) => discarded.push(late)));
  await clock.advance(SIBLING_CALL_TIMEOUT_MS);
  hanging[0]?.("a file");
  await settle();
  expect(await call).toMatch(/does not respond/);
  expect(discarded).toEqual(["a file"]);
  expect(await drives[0].run(async () => "read")).toBe("read");
});

test("files are closed once a hanging drive responds again", async () => {
  const { clock, drives, hanging, hang } = setUp();
  for (let i = 0; i < CALLS_PER_DRIVE; i++) void outcomeOf(drives[0].run(hang));
  const close = jest.fn(async () => undefined);
  drives[0].runEventually(close);
  await clock.advance(SIBLING_CALL_TIMEOUT_MS);
  drives[0].runEventually(close);
  expect(close).not.toHaveBeenCalled();
  for (const end of hanging) end("");
  await settle();
  expect(close).toHaveBeenCalledTimes(2);
});

test.each([1, 3, 23])("%i hanging drives take no more threads than the node has added for them", async (count) => {
  const { clock, drives, hanging, hang } = setUp(count);
  const calls = drives.flatMap((drive) => Array.from({ length: 10 }, () => outcomeOf(drive.run(hang))));
  await clock.advance(SIBLING_CALL_TIMEOUT_MS);
  await Promise.all(calls);
  expect(hanging).toHaveLength(siblingThreadCount(count));
});
