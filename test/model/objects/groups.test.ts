import {
  ALONE_COUNT,
  FULL_COUNT,
  GATHER_MAX_MS,
  LINGER_MAX_MS,
  PAUSE_MAX_MS,
  PAUSE_MIN_MS,
  UploadGroups,
} from "../../../src/model/objects/groups.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";

interface Upload {
  readonly waitedMs: number;
  readonly begunMs: number;
}

function setUp(uploadMs: number) {
  const clock = new ManualClock();
  const groups = new UploadGroups(clock);
  const uploads: Upload[] = [];
  const upload = async () => {
    const arrivedMs = clock.nowMs();
    const leave = await groups.join();
    uploads.push({ waitedMs: clock.nowMs() - arrivedMs, begunMs: clock.nowMs() });
    await clock.sleep(uploadMs);
    leave();
  };
  /** Clients begin one after another, and each sends its next upload a moment after the response. */
  const loop = (clientCount: number, endMs: number) => {
    for (let i = 0; i < clientCount; i++) {
      clock.timer((i * uploadMs) / clientCount, async () => {
        while (clock.nowMs() < endMs) {
          await upload();
          await clock.sleep(1 + (i % 3));
        }
      });
    }
  };
  return { clock, uploads, upload, loop };
}

const groupSizes = (uploads: readonly Upload[]) =>
  [...Map.groupBy(uploads, ({ begunMs }) => begunMs).values()].map(({ length }) => length);

test("a few clients never wait", async () => {
  const { clock, uploads, loop } = setUp(10);
  loop(ALONE_COUNT, 200);
  await clock.advance(300);
  expect(uploads.length).toBeGreaterThan(50);
  expect(uploads.filter(({ waitedMs }) => waitedMs > 0)).toEqual([]);
});

test.each([6, 20])(
  "%i clients in a loop soon move as one group, which waits only for its last client",
  async (count) => {
    const { clock, uploads, loop } = setUp(20);
    loop(count, 500);
    await clock.advance(450);
    const later = uploads.filter(({ begunMs }) => begunMs > 100);
    expect(new Set(groupSizes(later))).toEqual(new Set([count]));
    expect(Math.max(...later.map(({ waitedMs }) => waitedMs))).toBe(2);
  },
);

test("a full group begins at once", async () => {
  const { clock, uploads, upload } = setUp(20);
  for (let i = 0; i < ALONE_COUNT + FULL_COUNT + 1; i++) void upload();
  await clock.advance(0);
  expect(uploads).toHaveLength(ALONE_COUNT + FULL_COUNT);
});

test("uploads that hang delay others only briefly", async () => {
  const { clock, uploads, upload } = setUp(60_000);
  for (let i = 0; i <= ALONE_COUNT; i++) void upload();
  await clock.advance(GATHER_MAX_MS);
  expect(uploads.at(-1)?.waitedMs).toBe(GATHER_MAX_MS);
});

test.each([
  ["near machines", { uploadMs: 60, perSecond: 60 }],
  ["far machines", { uploadMs: 250, perSecond: 30 }],
])("hardly any upload waits if they arrive at their own pace, with %s", async (_where, { uploadMs, perSecond }) => {
  const { clock, uploads, upload } = setUp(uploadMs);
  const random = new SeededRandom(1);
  const endMs = 2.5 * PAUSE_MAX_MS;
  const count = (endMs * perSecond) / 1_000;
  const timesMs = Array.from({ length: count }, () => Math.floor(random.next() * endMs)).sort((a, b) => a - b);
  for (const atMs of timesMs) {
    await clock.advance(atMs - clock.nowMs());
    void upload();
  }
  await clock.advance(1_000);
  const later = uploads.filter(({ begunMs }) => begunMs > PAUSE_MAX_MS / 2);
  const waiting = later.filter(({ waitedMs }) => waitedMs > 0);
  expect(uploads).toHaveLength(count);
  expect(waiting.length / later.length).toBeLessThan(0.01);
  expect(Math.max(...waiting.map(({ waitedMs }) => waitedMs))).toBeLessThanOrEqual(GATHER_MAX_MS + LINGER_MAX_MS);
});

test("after a short stretch of such uploads, groups soon form again", async () => {
  const { clock, uploads, upload, loop } = setUp(20);
  for (let atMs = 0; atMs < 200; atMs += 3) clock.timer(atMs, upload);
  await clock.advance(250);
  uploads.length = 0;
  loop(10, 2_000);
  await clock.advance(2 * PAUSE_MIN_MS);
  expect(groupSizes(uploads).at(-1)).toBe(10);
});
