import { COCKATIEL_BUCKET } from "../../../src/model/metadata/object-version.ts";
import { bodyOf, openObjectNodes, UNREAD_BODY } from "../../support/metadata/object-nodes.ts";

const UNIQUE = `a_${"0".repeat(40)}.txt`;
const { signal } = new AbortController();

test("a deletion is on a quorum when it is acknowledged", async () => {
  const { a, b } = await openObjectNodes();
  const { version } = await a.uniqueObjects.put("a.txt", undefined, bodyOf("old"), signal);
  await a.uniqueObjects.remove(version.name);
  expect(b.objects.findUnguarded(COCKATIEL_BUCKET, version.name)).toBeNull();
});

test("an object whose existence is uncertain can be deleted only if its key has a hash", async () => {
  const { a, partition, finish } = await openObjectNodes({ quorum: 1 });
  const remove = (name: string) => finish(a.uniqueObjects.remove(name));
  await expect(remove(UNIQUE)).rejects.toMatchObject({ code: "NOT_FOUND" });
  await partition();
  await expect(remove("a.txt")).rejects.toMatchObject({ code: "DONT_KNOW" });
  await remove(UNIQUE);
  await expect(a.uniqueObjects.find(UNIQUE)).rejects.toThrow("was deleted");
  await expect(remove(UNIQUE)).resolves.toBeUndefined();
});

test("a key needs a file name, and room for the time and the hash", async () => {
  const { a } = await openObjectNodes();
  const put = (path: string) => a.uniqueObjects.put(path, undefined, UNREAD_BODY, signal);
  for (const path of [".", "a/", "a".repeat(973)])
    await expect(put(path)).rejects.toMatchObject({ code: "BAD_REQUEST" });
  for (const path of ["a".repeat(972), UNIQUE.padStart(1_024, "a")])
    await expect(put(path)).rejects.toThrow("the body was read");
});

test("an upload ends when its client leaves", async () => {
  const { a, expectAbortable } = await openObjectNodes();
  await expectAbortable((client) => a.uniqueObjects.put("a", undefined, bodyOf("new"), client));
});
