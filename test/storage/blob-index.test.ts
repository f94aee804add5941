import { keyOfHex } from "../../src/core/key.ts";
import { WHOLE_RANGE } from "../../src/core/key-range.ts";
import { BlobIndex, INDEXED_SEGMENT_MAX_ID } from "../../src/storage/segments/blob-index.ts";
import { outcomeOf } from "../support/fakes/stub.ts";

const key = (digit: number) => keyOfHex(String(digit).repeat(40));
const PLACE = { segment: INDEXED_SEGMENT_MAX_ID, offset: 2 ** 31 - 8, sizeBytes: 2 ** 20 - 1 };

test("a record whose state is unknown keeps its place, but is neither listed nor compared", () => {
  const index = new BlobIndex();
  index.setPlace(key(1), PLACE);
  for (const digit of [2, 3, 4]) index.noteFile(key(digit));
  for (const digit of [1, 4]) index.delete(key(digit));
  expect([index.count, index.has(key(1)), index.place(key(1))]).toEqual([2, false, PLACE]);
  expect([1, 2, 4].filter((digit) => index.mayBeFile(key(digit)))).toEqual([2]);
  expect(index.keysIn(WHOLE_RANGE, 1)).toEqual([key(2)]);
  expect(outcomeOf(() => index.digest())).toBe("DONT_KNOW");
  index.insert(key(1));
  expect([index.count, index.has(key(1))]).toEqual([3, true]);
  expect([{}, { offset: 8 }, { segment: 1 }].map((other) => index.isAt(key(1), { ...PLACE, ...other }))).toEqual([
    true,
    false,
    false,
  ]);
  index.delete(key(1));
  index.remove(key(1));
  expect([index.count, index.place(key(1))]).toEqual([2, null]);
});
