import { keyOfHex } from "../../../src/core/key.ts";
import { WHOLE_RANGE } from "../../../src/core/key-range.ts";
import { KeyTable } from "../../../src/dht/storage/key-table.ts";
import { BlobIndex, INDEXED_SEGMENT_MAX_ID } from "../../../src/dht/storage/segments/blob-index.ts";
import { outcomeOf } from "../../support/fakes/stub.ts";

const key = (digit: number) => keyOfHex(String(digit).repeat(40));
const PLACE = { segment: INDEXED_SEGMENT_MAX_ID, offset: 2 ** 31 - 8, sizeBytes: 2 ** 20 - 1 };

test("a record whose state is unknown keeps its place, but is neither listed nor compared", () => {
  const index = new BlobIndex();
  index.setPlace(key(1), PLACE);
  for (const digit of [2, 3, 4]) index.noteFile(key(digit));
  for (const digit of [1, 4]) index.delete(key(digit));
  expect(index.count).toBe(2);
  expect(index.has(key(1))).toBe(false);
  expect(index.place(key(1))).toEqual(PLACE);
  expect([1, 2, 4].filter((digit) => index.mayBeFile(key(digit)))).toEqual([2]);
  expect(index.keysIn(WHOLE_RANGE, 1)).toEqual([key(2)]);
  expect(outcomeOf(() => index.digest())).toBe("DONT_KNOW");
  index.insert(key(1));
  expect(index.count).toBe(3);
  expect(index.has(key(1))).toBe(true);
  expect([{}, { offset: 8 }, { segment: 1 }].map((other) => index.isAt(key(1), { ...PLACE, ...other }))).toEqual([
    true,
    false,
    false,
  ]);
  index.delete(key(1));
  index.remove(key(1));
  expect(index.count).toBe(2);
  expect(index.place(key(1))).toBeNull();
});

test("keys that arrive in order fill each leaf of 4 KiB, and empty leaves are freed", () => {
  const table = new KeyTable();
  const keys = Array.from({ length: 408 }, (_, i) => keyOfHex(String(i).padStart(40, "0")));
  for (const each of keys) table.insert(each);
  expect([table.sizeBytes, table.keysIn(WHOLE_RANGE, 0), table.keysIn(WHOLE_RANGE, 1)]).toEqual([8_192, [], [key(0)]]);
  for (const each of keys) table.delete(each);
  expect(table.sizeBytes).toBe(4_096);
});

test("a hidden record affects neither the digest nor the limit of another range", () => {
  const index = new BlobIndex();
  for (const digit of [1, 2, 3, 4]) index.setPlace(key(digit), PLACE);
  index.delete(key(4));
  const range = { from: key(1), to: key(3) };
  expect(index.digest(range).count).toBe(2);
  expect(index.keysIn(range, 1)).toEqual([key(1)]);
});
