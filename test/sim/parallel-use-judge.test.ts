import { expectBody, slice } from "../support/parallel-use/content.ts";
import { Judge } from "../support/parallel-use/judge.ts";

const pieces = (...texts: string[]) => texts.map((text) => Buffer.from(text));

/** Each upload has its label as its content. */
function judgeAfter(...labels: string[]): Judge {
  const judge = new Judge("bucket/key");
  for (const label of labels) judge.beginUpload(pieces(label), label).acknowledge();
  return judge;
}

describe("the judge of parallel use", () => {
  it("rejects a version that was overwritten before the read began", () => {
    const read = judgeAfter("old", "new").beginRead();
    expect(() => read.expectLabel("old")).toThrow("stale");
    expect(() => read.expectBytes(Buffer.from("old"))).toThrow("wrong bytes");
    expect(() => read.expectBytes(Buffer.from("new"))).not.toThrow();
  });

  it("accepts both versions if the overwrite overlaps the read", () => {
    const judge = judgeAfter("old");
    const read = judge.beginRead();
    judge.beginUpload(pieces("new"), "new").acknowledge();
    expect(read.expectLabel("old")).toEqual(pieces("old"));
    expect(read.expectLabel("new")).toEqual(pieces("new"));
  });

  it("accepts either of two writes that overlap", () => {
    const judge = judgeAfter();
    const upload = judge.beginUpload(pieces("a"), "a");
    judge.beginDelete().acknowledge();
    upload.acknowledge();
    expect(() => judge.beginRead().expectAbsent()).not.toThrow();
    expect(() => judge.beginRead().expectLabel("a")).not.toThrow();
  });

  it("rejects a 404 or a failed condition that no write explains", () => {
    const read = judgeAfter("a").beginRead();
    expect(() => read.expectAbsent()).toThrow("is missing");
    expect(() => read.expectOtherThan("a")).toThrow("fails a condition");
  });

  it("accepts an earlier upload after a restore, but never a refused one", () => {
    const judge = judgeAfter("old", "new");
    judge.beginUpload(pieces("refused"), "refused").refuse();
    judge.beginRestore().acknowledge();
    expect(() => judge.beginRead().expectLabel("old")).not.toThrow();
    expect(() => judge.beginRead().expectLabel("refused")).toThrow("no complete upload");
  });

  it("rejects a list of versions that lacks an acknowledged write", () => {
    const judge = judgeAfter("old", "new");
    judge.beginRestore().acknowledge();
    const expectVersions = judge.beginListing();
    expect(() => expectVersions(["new"])).toThrow("lost: old");
    expect(() => expectVersions(["new", "old"])).toThrow("2 versions after 3");
    expect(() => expectVersions(["old", "new", "old"])).not.toThrow();
  });
});

describe("the comparison of a body", () => {
  const content = pieces("abc", "def");

  it("accepts the right bytes in any chunks", async () => {
    await expect(expectBody(pieces("a", "bcde", "f"), content)).resolves.toBeUndefined();
    await expect(expectBody(pieces("cd"), slice(content, { start: 2, end: 4 }))).resolves.toBeUndefined();
  });

  it.each([
    ["one wrong byte", "cdXf", "offset 4"],
    ["a body that is too short", "cde", "ends after 5"],
    ["a body that is too long", "cdefg", "more than 6"],
  ])("rejects %s", async (_name, rest, message) => {
    await expect(expectBody(pieces("ab", rest), content)).rejects.toThrow(message);
  });
});
