import { hash, randomBytes } from "node:crypto";
import type { ObjectVersion } from "../../../../src/model/metadata/object-version.ts";
import { ContentCheck } from "../../../../src/model/objects/verify/content-check.ts";

const CONTENT = randomBytes(2_000);

test.each([
  ["content that matches its SHA-1", "good", hash("sha1", CONTENT)],
  ["a multipart object, which has no SHA-1,", "good", ""],
  ["content that changed after it was hashed", "damaged", hash("sha1", "other content")],
])("%s is %s", (_what, state, sha1) => {
  const check = new ContentCheck({ details: { sha1 } } as ObjectVersion);
  check.update(CONTENT.subarray(0, 700));
  check.update(CONTENT.subarray(700));
  expect(check.verdict().state).toBe(state);
});
