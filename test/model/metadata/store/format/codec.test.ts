import { etagOf } from "../../../../../src/model/metadata/object-version.ts";
import { isIntact, parseDetails } from "../../../../../src/model/metadata/store/format/checksum.ts";
import {
  decodeObject,
  decodeRow,
  decodeVersion,
  encodeListedObject,
  newVersionOf,
  publishedIn,
  storedFormOf,
} from "../../../../../src/model/metadata/store/format/codec.ts";
import {
  publishedDetails,
  republishedDetails,
  updatedDetails,
  withAccessTime,
  withAttributes,
  withContent,
  withEnding,
  withoutContentHashes,
} from "../../../../../src/model/metadata/store/format/details-updates.ts";
import type { StoredDetails } from "../../../../../src/model/metadata/store/format/stored-row.ts";
import { GONE, LIVE, MARKER_SIZE, OPEN } from "../../../../../src/model/metadata/store/format/stored-row.ts";
import { mergedDetails } from "../../../../../src/model/metadata/store/merge-rule.ts";
import { idAt } from "../../../../../src/model/metadata/store/order.ts";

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

test.each([
  { size: 0, state: LIVE, kind: "object" },
  { size: -1, state: LIVE, kind: "deleteMarker" },
  { size: -2, state: OPEN, kind: "unfinishedUpload" },
  { size: -3, state: GONE, kind: "abortedUpload" },
])("a stored size of $size decodes as $kind, and only an object has a size", ({ size, state, kind }) => {
  const row = decodeRow({ ...ROW, size, state, changed_ms: 1 });
  expect(row.kind).toBe(kind);
  expect("sizeBytes" in row).toBe(kind === "object");
});

test("reading an object's field from a delete marker does not compile", () => {
  const version = decodeVersion({ ...ROW, size: MARKER_SIZE, state: LIVE, changed_ms: 1 });
  // @ts-expect-error: the version may be a delete marker
  expect(version.sizeBytes).toBeUndefined();
  if (version.kind !== "deleteMarker") throw new Error("expected a delete marker");
  // @ts-expect-error: a delete marker has no size
  expect(version.sizeBytes).toBeUndefined();
  // @ts-expect-error: a delete marker has no parts
  expect(version.details.parts).toBeUndefined();
  // @ts-expect-error: a delete marker has no hash
  expect(version.details.sha1).toBeUndefined();
  // @ts-expect-error: a delete marker has no ETag
  expect(etagOf(version)).toBeUndefined();
});

describe("a field of a newer release survives", () => {
  const row = { ...ROW, state: LIVE, changed_ms: 1, details: '{"newer":{"a":[1]},"parts":[],"sha1":"a"}' };

  test.each(
    Object.entries({
      publication: () => publishedDetails(newVersionOf(row), { atMs: 7 }),
      "new tags": () => withAttributes(row, { tags: {} }, 7),
      "a legal hold": () => withAttributes(row, { legalHold: true }, 7),
      "a download": () => withAccessTime(row, 7),
      "a deletion": () => withEnding(row, { atMs: 7, clockReadingsMs: undefined, eventStamp: "a" }),
      "the replacement of lost blobs": () => republishedDetails(row, []),
      "re-encryption": () => withContent(row, { parts: [], sha1: "b" }),
      "the removal of hashes": () => withoutContentHashes(row),
      "a merge of attributes": () => mergedDetails(row, withAttributes(row, { acl: "private" }, 7)),
    }),
  )("%s", (_change, update) => {
    const details = update();
    expect(JSON.parse(details).newer).toEqual({ a: [1] });
    expect(isIntact({ ...row, details })).toBe(true);
  });

  test("decoding and encoding for a peer or a backup, at the same position", () => {
    expect(encodeListedObject(decodeObject(row), true).details).toBe(row.details);
    expect(JSON.stringify(storedFormOf(decodeObject(row)).details)).toBe(row.details);
  });
});

test.each([
  '{"parts":[],"shownMs":1,"sum":"0123abcd"}',
  '{"parts":[],"sum":"0123abcd","later":1}',
  '{"parts":[],"metadata":{"a":"","sum":"0123abcd"}}',
  '{"parts":[]}',
])("parsing keeps the fields of %s and their order", (text) => {
  expect(JSON.stringify(parseDetails(text))).toBe(text);
});
