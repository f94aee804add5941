import { isIntact } from "../../../src/metadata/store/checksum.ts";
import { publishedIn } from "../../../src/metadata/store/codec.ts";
import { publishedDetails, updatedDetails } from "../../../src/metadata/store/details-updates.ts";
import { mergedDetails } from "../../../src/metadata/store/merge-rule.ts";
import { idAt } from "../../../src/metadata/store/order.ts";
import type { StoredDetails } from "../../../src/metadata/store/stored-row.ts";

const ROW = { id: `${idAt(255)}ffff`, bucket: "docs", name: "a", expires_ms: null, size: 1, details: "{}" };
const rowWith = (facts: Partial<StoredDetails>) => ({ ...ROW, details: updatedDetails(ROW, facts) });

test("the checksum of a row covers each column", () => {
  const row = { ...ROW, details: publishedDetails({ ...ROW, expiresMs: null, sizeBytes: 1 }, { atMs: 7 }) };
  expect(isIntact(row)).toBe(true);
  expect(publishedIn(row).publication.atMs).toBe(7);
  for (const column of ["id", "bucket", "name", "expires_ms", "size"])
    expect(isIntact({ ...row, [column]: 2 })).toBe(false);
  expect(isIntact({ ...row, details: row.details.replace("7", "8") })).toBe(false);
});

test("a row of an older release is intact, and has the time of its id", () => {
  expect(isIntact(ROW)).toBe(true);
  expect(publishedIn(ROW).publication.atMs).toBe(255);
  expect(idAt(-1)).toBe("000000000000");
});

test.each<[Partial<StoredDetails>, Partial<StoredDetails>, object]>([
  [{ usedMs: 5 }, { usedMs: 9 }, { usedMs: 9 }],
  [{ acl: "public-read" }, { acl: "private", setMs: { acl: 1 } }, { acl: "private", usedMs: undefined }],
  [{ acl: "public-read" }, { acl: "private" }, { acl: "public-read" }],
  [
    { acl: "private", tags: { a: "2" }, setMs: { acl: 3, tags: 1 } },
    { acl: "public-read", tags: { a: "1" }, setMs: { acl: 2, tags: 2 } },
    { acl: "private", tags: { a: "1" }, setMs: { acl: 3, tags: 2 } },
  ],
])("two nodes join %j and %j to the same row", (a, b, expected) => {
  const details = mergedDetails(rowWith(a), rowWith(b).details);
  expect(mergedDetails(rowWith(b), rowWith(a).details)).toBe(details);
  expect({ usedMs: undefined, ...JSON.parse(details) }).toMatchObject(expected);
  expect(isIntact({ ...ROW, details })).toBe(true);
});
