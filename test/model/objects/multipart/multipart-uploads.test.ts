import { hash } from "node:crypto";
import { partsOf } from "../../../../src/model/metadata/internal-objects.ts";
import { etagOf } from "../../../../src/model/metadata/object-version.ts";
import { MultipartUploads } from "../../../../src/model/objects/multipart/multipart-uploads.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";
import { slow, whileBlocked } from "../../../support/fakes/slow.ts";
import { stub } from "../../../support/fakes/stub.ts";
import {
  bodyOf,
  OBJECT,
  type ObjectNode,
  openObjectNodes,
  UNREAD_BODY,
} from "../../../support/metadata/object-nodes.ts";
import { addObject, failingAfter } from "../../../support/metadata/rows.ts";

const { signal } = new AbortController();

/** Two nodes, and an upload with one part. */
async function setUp(quorum = 2) {
  const nodes = await openObjectNodes({ quorum });
  const { multipart } = nodes.a;
  const id = await multipart.begin({ ...OBJECT, checksums: { mode: "m" } });
  const etag = etagOf(await multipart.putPart({ id, number: 1 }, bodyOf("one")));
  const complete = (node: ObjectNode, more = {}) =>
    node.multipart.complete({
      id,
      parts: [{ number: 1, etag }],
      expected: undefined,
      check: async () => ({ sum: "s" }),
      ...more,
    });
  return { ...nodes, id, complete };
}

test("an upload, its parts and its abort are each on a quorum when they are acknowledged", async () => {
  const { a, b } = await openObjectNodes();
  const id = await a.multipart.begin(OBJECT);
  expect(b.metastore.table.uploads("docs")).toMatchObject([{ id }]);
  await a.multipart.putPart({ id, number: 1 }, bodyOf("one"));
  expect(b.multipart.partsUnguarded(id)).toMatchObject([{ number: 1 }]);
  await a.multipart.abort(id);
  expect(b.metastore.table.uploads("docs")).toEqual([]);
  expect(b.multipart.partsUnguarded(id)).toEqual([]);
});

test("a page of uploads reads neither those of other prefixes, nor all of a common prefix, nor any parts", async () => {
  const { a } = await setUp();
  const names = [...Array(45).fill("up/many/one key"), "up/z"];
  for (const name of names) await a.multipart.begin({ ...OBJECT, name });
  const list = async (query: object) => (await a.multipart.list("docs", query)).map(({ name }) => name);
  expect(await list({ prefix: "up/" })).toEqual(names);
  const uploads = jest.spyOn(a.metastore.table, "uploads");
  const parts = jest.spyOn(a.metastore.table, "list");
  expect(await list({ prefix: "up/z", limit: 1 })).toEqual(["up/z"]);
  expect(await list({ prefix: "up/", delimiter: "/", limit: 2 })).toEqual(["up/many/one key", "up/z"]);
  expect(uploads).toHaveBeenCalledTimes(3);
  expect(parts).not.toHaveBeenCalled();
});

test("a node finds, lists and completes what it has missed", async () => {
  const { a, b, id, complete, withoutA } = await setUp(1);
  const missed = await withoutA(() => b.multipart.begin(OBJECT));
  expect(await a.multipart.find(missed)).toMatchObject({ id: missed });
  await withoutA(() => b.multipart.begin(OBJECT));
  expect(await a.multipart.list("docs")).toHaveLength(3);
  const part = await withoutA(() => b.multipart.putPart({ id, number: 2 }, bodyOf("two")));
  expect(await a.textOf(await complete(a, { parts: [{ number: 2, etag: etagOf(part) }] }))).toBe("two");
});

test("an upload or part is called missing only if no unreachable node may know it", async () => {
  const { a, id, complete, partition, finish } = await setUp(1);
  const otherPart = { parts: [{ number: 1, etag: "other" }] };
  await expect(a.multipart.abort("unknown")).rejects.toMatchObject({ code: "NOT_FOUND" });
  await expect(complete(a, otherPart)).rejects.toMatchObject({ code: "BAD_REQUEST" });
  await partition();
  await expect(finish(a.multipart.find("unknown"))).rejects.toMatchObject({ code: "DONT_KNOW" });
  await expect(finish(a.multipart.copyPart(stub({ id: "unknown" }), signal))).rejects.toThrow(": b");
  await expect(finish(complete(a, otherPart))).rejects.toThrow("may know part 1: b");
  expect(await finish(complete(a))).toMatchObject({ id });
});

test("parts have numbers from 1 to 10,000, and a copied one has the bytes of its range", async () => {
  const { a, id } = await setUp();
  for (const number of [0, 1.5, 10_001])
    await expect(a.multipart.putPart({ id, number }, UNREAD_BODY)).rejects.toMatchObject({ code: "BAD_REQUEST" });
  const source = await a.multipart.putPart({ id, number: 10_000 }, bodyOf("abcdef"));
  const copied = await a.multipart.copyPart({ id, number: 2, source, range: { start: 2, end: 4 } }, signal);
  expect(await a.textOf(copied)).toBe("cde");
  expect(a.multipart.partsUnguarded(id).map(({ number }) => number)).toEqual([1, 2, 10_000]);
});

test("a part's pending version is written with a sync, because no footer can recover it", async () => {
  const { a, id } = await setUp();
  const write = jest.spyOn(a.metastore, "write");
  const part = await a.multipart.putPart({ id, number: 2 }, bodyOf("two"));
  expect(write).toHaveBeenCalledWith("begin", expect.objectContaining({ id: part.id }));
});

test("the upload or copy of a part ends when its client leaves", async () => {
  const { a, id, expectAbortable } = await setUp();
  const { version: source } = await a.put("old");
  await expectAbortable((client) => a.multipart.putPart({ id, number: 2 }, bodyOf("two"), client));
  await expectAbortable((client) => a.multipart.copyPart({ id, number: 2, source, range: null }, client));
});

test("a part and a completion need room in the quota", async () => {
  const { a, id, complete } = await setUp();
  await a.objects.bucketRequests.set("docs", { quotaBytes: 2 });
  await expect(a.multipart.putPart({ id, number: 2 }, UNREAD_BODY)).rejects.toThrow("quota");
  await expect(complete(a)).rejects.toThrow("quota");
});

test("a completion finds a part behind 500 others, replicates the object, and ends all parts", async () => {
  const { a, b, id, complete } = await setUp();
  for (let number = 2; number <= 500; number++) {
    const { bucket, name } = partsOf(id).at(String(number).padStart(5, "0"));
    await addObject(a.metastore, bucket, name);
  }
  const etag = etagOf(await a.multipart.putPart({ id, number: 501 }, bodyOf("last")));
  await complete(a, { parts: [{ number: 501, etag }] });
  expect(a.multipart.partsUnguarded(id)).toEqual([]);
  expect(b.current()?.details).toMatchObject({
    etag: `${hash("md5", Buffer.from(etag, "hex"))}-1`,
    checksums: { sum: "s" },
  });
  expect(await b.textOf(b.current())).toBe("last");
});

test("an upload whose check or condition fails is unfinished again, and keeps its parts", async () => {
  const { a, id, complete } = await setUp();
  await expect(complete(a, { check: () => Promise.reject(new Error("wrong checksum")) })).rejects.toThrow(
    "wrong checksum",
  );
  await expect(complete(a, { expected: "present" })).rejects.toMatchObject({ code: "PRECONDITION_FAILED" });
  expect(await a.multipart.find(id)).toMatchObject({ kind: "unfinishedUpload", details: { checksums: { mode: "m" } } });
  expect(await a.textOf(await complete(a))).toBe("one");
});

test("the pending version of a single PUT is no multipart upload, and a version without parts no completed one", async () => {
  const { a } = await openObjectNodes();
  const id = a.metastore.newId();
  await a.objects.uploads.store({ id, object: OBJECT }, bodyOf("new"));
  await expect(a.multipart.abort(id)).rejects.toMatchObject({ code: "NOT_FOUND" });
  await expect(a.multipart.copyPart(stub({ id }), signal)).rejects.toMatchObject({ code: "NOT_FOUND" });
  expect(a.metastore.table.version(id)?.state).toBe("open");
  await addObject(a.metastore, "docs", "empty");
  expect(await a.multipart.finished(a.current("empty")!.id)).toBeNull();
});

test("an upload keeps its parts until a retry has replicated the object", async () => {
  const { a, b, id, complete, finish, clock } = await setUp();
  a.metastore.watchers.add(() => {
    b.disk.isFull = a.current() !== null;
  });
  await expect(finish(complete(a))).rejects.toMatchObject({ code: "TOO_FEW_COPIES" });
  expect(a.multipart.partsUnguarded(id)).toHaveLength(1);
  a.metastore.watchers.clear();
  b.disk.isFull = false;
  await clock.advance(10_000);
  await a.multipart.finished(id);
  expect(b.current()).toMatchObject({ id });
  expect(a.multipart.partsUnguarded(id)).toEqual([]);
});

test("the retry of a conditional completion needs a majority, also with a low quorum", async () => {
  const { a, id, complete, partition, finish } = await setUp(1);
  await partition();
  await finish(complete(a));
  expect(await finish(complete(a))).toMatchObject({ id });
  await expect(finish(complete(a, { expected: "absent" }))).rejects.toMatchObject({ code: "TOO_FEW_COPIES" });
});

test.each([undefined, "absent"])(
  "a completion succeeds if a peer completes the upload meanwhile (condition: %s)",
  async (expected) => {
    const { a, b, id, complete } = await setUp();
    const check = slow();
    expect(
      await whileBlocked(
        check,
        () => complete(a, { check, expected }),
        () => complete(b),
      ),
    ).toMatchObject({ id });
    expect(a.multipart.partsUnguarded(id)).toEqual([]);
  },
);

test("a completion fails if a peer aborts the upload meanwhile", async () => {
  const { a, b, id, complete } = await setUp();
  const check = slow();
  const completing = whileBlocked(
    check,
    () => complete(a, { check }),
    () => b.multipart.abort(id),
  );
  await expect(completing).rejects.toMatchObject({ code: "NOT_FOUND" });
  expect(a.current()).toBeNull();
});

test("a retry finds the object if the node has missed the completion", async () => {
  const { a, b, id, complete, withoutA } = await setUp(1);
  await withoutA(() => complete(b));
  expect(await a.multipart.finished(id)).toMatchObject({ id });
});

test("an abort that can't be stored keeps the parts", async () => {
  const { a, id, complete } = await setUp();
  await expect(failingAfter(a.metastore, 0, () => a.multipart.abort(id))).rejects.toThrow("full");
  expect(await a.textOf(await complete(a))).toBe("one");
});

test("an upload is reported as ended only when a quorum knows that", async () => {
  const { a, b, id } = await setUp();
  await a.metastore.write("abandon", id);
  await expect(a.multipart.find(id)).rejects.toMatchObject({ code: "NOT_FOUND" });
  expect(b.metastore.table.uploads("docs")).toEqual([]);
});

test("an abort fails, and the object stays, if the node has missed a completion", async () => {
  const { a, b, id, complete, withoutA, finish } = await setUp(1);
  await withoutA(() => complete(b));
  await expect(finish(a.multipart.abort(id))).rejects.toMatchObject({ code: "NOT_FOUND" });
  expect(await a.textOf(a.current())).toBe("one");
});

test("a completion that has waited too long for an earlier one is not made, and the next one is", async () => {
  const clock = new ManualClock();
  const uploads = new MultipartUploads(stub({ clock }));
  const first = Promise.withResolvers<string>();
  const later = jest.fn(async () => "later");
  const results = [() => first.promise, later].map((complete) =>
    uploads.inTurn("1", complete).catch(({ code }) => code),
  );
  await clock.advance(1);
  await clock.advance(20_000);
  expect(await results[1]).toBe("DONT_KNOW");
  results.push(uploads.inTurn("1", later));
  expect(later).not.toHaveBeenCalled();
  first.resolve("first");
  expect(await results[0]).toBe("first");
  expect(await results[2]).toBe("later");
  expect(later.mock.calls.length).toBe(1);
});
