import { savedVersionOf } from "../../../src/cli/backup/restoring/listed-objects.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import type { ObjectVersion } from "../../../src/model/metadata/object-version.ts";
import { storedFormOf } from "../../../src/model/metadata/store/format/codec.ts";
import { restoreObject, restoreVersion } from "../../../src/model/objects/restore.ts";
import { streamOf, stub } from "../../support/fakes/stub.ts";
import { OBJECT, type ObjectNode, openObjectNodes } from "../../support/metadata/object-nodes.ts";

const SHA1 = keyOfBytes(Buffer.from("x")).slice("sha1:".length);

/** Restores an object that consists of the letter x, from a body of `bodyBytes`. */
function restore(node: ObjectNode, object: { sha1: string; partBytes: number[] }, bodyBytes: number, more = {}) {
  let leftBytes = bodyBytes;
  const body = {
    async *take(bytes: number) {
      leftBytes -= bytes;
      yield Buffer.alloc(bytes, "x");
    },
    async end() {
      if (leftBytes > 0) throw new Error("the body is too long");
    },
  };
  const { signal } = new AbortController();
  return restoreObject({ ...OBJECT, modifiedMs: 5, ...object }, body, {
    ...node,
    expected: undefined,
    signal,
    ...more,
  });
}

describe.each([
  ["an object", { sha1: SHA1, partBytes: [1] }, "x"],
  ["a multipart object", { sha1: "", partBytes: [1, 2] }, "xxx"],
])("%s from a backup", (_what, object, text) => {
  test("gets its former time and parts, whatever the quota", async () => {
    const { a, b } = await openObjectNodes();
    await a.objects.bucketRequests.set("docs", { quotaBytes: 1 });
    await restore(a, object, text.length);
    expect(b.current()?.details).toMatchObject({
      modifiedMs: 5,
      parts: object.partBytes.map((sizeBytes) => ({ sizeBytes })),
    });
    expect(await b.textOf(b.current())).toBe(text);
  });

  test("leaves nothing if its body is too long, its condition fails or its client leaves", async () => {
    const { a, b, expectAbortable } = await openObjectNodes();
    await expect(restore(a, object, text.length + 1)).rejects.toThrow("too long");
    expect(await b.multipart.list("docs")).toEqual([]);
    await expect(restore(a, object, text.length, { expected: "present" })).rejects.toMatchObject({
      code: "PRECONDITION_FAILED",
    });
    expect(await b.multipart.list("docs")).toEqual([]);
    await expectAbortable((signal) => restore(a, object, text.length, { signal }));
    expect(a.current()).toBeNull();
  });
});

test("an object with a hash has exactly one part", async () => {
  const { a } = await openObjectNodes();
  for (const partBytes of [[], [1, 1]])
    await expect(restore(a, { sha1: SHA1, partBytes }, 0)).rejects.toMatchObject({ code: "BAD_REQUEST" });
});

test("a failed restore reports its cause, also if its upload can't be aborted", async () => {
  const { a } = await openObjectNodes();
  jest.spyOn(a.multipart, "abort").mockRejectedValue(new Error("EIO"));
  await expect(restore(a, { sha1: "", partBytes: [1] }, 2)).rejects.toThrow("too long");
});

test("a copy onto itself stays above its source when both come back under new ids", async () => {
  const { a, finish } = await openObjectNodes();
  await finish(a.objects.bucketRequests.set(OBJECT.bucket, { createdMs: 1, versioning: "Enabled" }));
  const { signal } = new AbortController();
  const body = { take: () => streamOf(Buffer.from("x")), end: async () => undefined };

  for (let round = 0; round < 12; round++) {
    const name = `object-${round}`;
    await finish(a.put("x", { name, type: "text/source" }));
    const source = a.current(name) as ObjectVersion;
    await finish(a.put("x", { name, type: "text/copy", edits: source }));
    const versions = [source, a.current(name) as ObjectVersion];
    for (const version of versions)
      await finish(a.objects.history.change(version, { kind: "destroy", mayBypass: false }));
    expect(a.current(name)).toBeNull();

    for (const version of versions) {
      const file = { ...OBJECT, name, type: version.details.type, sha1: SHA1, partBytes: [1], modifiedMs: 5 };
      const saved = { id: version.id, ...savedVersionOf(storedFormOf(version)) };
      await finish(restoreVersion(file, saved, body, stub({ ...a, signal })));
    }
    expect(a.current(name)?.details.type).toBe("text/copy");
  }
});
