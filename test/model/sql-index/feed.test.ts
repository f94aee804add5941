import { Feed } from "../../../src/model/sql-index/feed.ts";

const IDS = ["a", "b", "c"];
const feedOf = (isReady = true) =>
  new Feed({
    isReady: () => isReady,
    list: (after, limit) => IDS.filter((id) => id > after).slice(0, limit),
    rows: async (id) => (IDS.includes(id) ? [[id]] : []),
  });

test("goes on after a part in which its source has only skipped rows", () => {
  const feed = new Feed({
    isReady: () => true,
    list: (after, _limit, last) => IDS.filter((id) => id > after && id <= last),
    reach: (after) => (after === "" ? "5" : undefined),
    rows: async () => [],
  });
  const skipped = { after: "", last: "5", ids: [] };
  expect(feed.nextPart(0, 9)).toEqual(skipped);
  feed.compared(skipped, []);
  expect(feed.nextPart(0, 9)).toEqual({ after: "5", last: "z", ids: IDS });
});

test("compares all ids in parts when its source is ready, and again after a day", () => {
  expect(feedOf(false).nextPart(0, 2)).toBeNull();
  expect(feedOf(false).isComparing).toBe(false);
  const feed = feedOf();
  for (const part of [
    { after: "", last: "b", ids: ["a", "b"] },
    { after: "b", last: "z", ids: ["c"] },
  ]) {
    expect(feed.isComparing).toBe(true);
    expect(feed.nextPart(5, 2)).toEqual(part);
    feed.compared(part, part.ids);
  }
  expect(feed.isComparing).toBe(false);
  expect(feed.waiting).toBe(3);
  expect(feed.nextPart(86_400_004, 2)).toBeNull();
  feed.compared(feed.nextPart(86_400_005, 2)!, []);
  feed.compareAll();
  expect(feed.nextPart(86_400_005, 2)?.after).toBe("");
});

test("takes a limited number of changes, and all of them can be put back", async () => {
  const feed = feedOf();
  const gone = Array.from({ length: 40 }, (_, i) => `${i}`);
  for (const id of ["a", ...gone, "b"]) feed.note(id);
  const changes = await feed.take(41);
  expect(changes).toEqual({ rows: [["a"]], gone });
  expect(feed.waiting).toBe(1);
  feed.putBack(changes);
  expect(feed.waiting).toBe(42);
});

test("reads 16 rows before clients get a turn", async () => {
  const rows = jest.fn().mockResolvedValue([]);
  const feed = new Feed({ isReady: () => true, list: () => [], rows });
  for (let i = 0; i < 17; i++) feed.note(`${i}`);
  const seen = new Promise((resolve) => setImmediate(() => resolve(rows.mock.calls.length)));
  await feed.take(17);
  expect(await seen).toBe(16);
});
