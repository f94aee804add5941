import { hash, randomBytes } from "node:crypto";
import type { ObjectDetails, ObjectVersion } from "../../../src/metadata/object-version.ts";
import { idAt } from "../../../src/metadata/store/order.ts";
import { ContentCheck } from "../../../src/objects/verify/content-check.ts";
import { withStrayFooter } from "../../support/storage/stray-footer.ts";

const NOW_MS = Date.UTC(2026, 0, 1);
const RIGHT = randomBytes(2_000);
const OVERWRITTEN = withStrayFooter(RIGHT, 1_000, NOW_MS);
const WITH_OLD_FOOTER = withStrayFooter(RIGHT, 1_000, NOW_MS - 3_600_000);
const FOREIGN_ETAG = "a".repeat(32);
const MULTIPART = { sha1: "", etag: `${FOREIGN_ETAG}-2` };

function verdictOn(content: Buffer, given: Partial<ObjectDetails>, chunkBytes = content.length) {
  const details = { sha1: hash("sha1", content), etag: hash("md5", content), modifiedMs: NOW_MS, ...given };
  const check = new ContentCheck({ id: idAt(NOW_MS), details } as ObjectVersion);
  for (let at = 0; at < content.length; at += chunkBytes) check.update(content.subarray(at, at + chunkBytes));
  return check.verdict();
}

test.each<[string, string, Buffer, Partial<ObjectDetails>]>([
  ["an intact copy", "good", RIGHT, { via: "Copy" }],
  ["an intact multipart object", "good", RIGHT, MULTIPART],
  ["an imported object whose ETag only looks like an MD5", "good", RIGHT, { etag: FOREIGN_ETAG }],
  ["a copy of such an object", "unknown", RIGHT, { etag: FOREIGN_ETAG, via: "Copy" }],
  ["an uploaded archive with a footer", "unknown", OVERWRITTEN, {}],
  ["a copy with a footer from another time", "unknown", WITH_OLD_FOOTER, { via: "Copy" }],
  ["content that changed after it was hashed", "damaged", OVERWRITTEN, { sha1: hash("sha1", RIGHT) }],
  ["overwritten content with the ETag of its source", "damaged", WITH_OLD_FOOTER, { etag: hash("md5", RIGHT) }],
  ["a copy that was overwritten before it was hashed", "damaged", OVERWRITTEN, { via: "Copy" }],
  ["a multipart object with an overwritten part", "damaged", OVERWRITTEN, MULTIPART],
])("%s is %s", (_what, state, content, details) => {
  expect(verdictOn(content, details).state).toBe(state);
});

test.each([1, 7, 57, 1_030, 1_060])("a footer is found at the same place in chunks of %i bytes", (chunkBytes) => {
  expect(verdictOn(OVERWRITTEN, MULTIPART, chunkBytes)).toEqual(verdictOn(OVERWRITTEN, MULTIPART));
});
