import { PassThrough, Readable } from "node:stream";
import { S3Replica } from "../../../src/dht/storage/s3/blob-object.ts";
import { S3_TIMING } from "../../../src/dht/storage/s3/client.ts";
import { BadAnswer } from "../../../src/dht/storage/s3/errors.ts";
import { EMPTY_PAGES_MAX_COUNT, S3Objects } from "../../../src/dht/storage/s3/objects.ts";
import { listOf } from "../../conformance/steps.ts";
import { ManualClock, settle } from "../../support/fakes/manual-clock.ts";
import { isPending, stub } from "../../support/fakes/stub.ts";

function answering(answer: object) {
  const send = jest.fn().mockResolvedValue(answer);
  const connection = {
    bucket: "b",
    send: async (_kind: object, use: (client: object, signal: string) => unknown) => use({ send }, "deadline"),
  };
  return { send, objects: new S3Objects(stub(connection)) };
}

test.each<[object, (objects: S3Objects) => Promise<unknown>]>([
  [{ Key: "a" }, (objects) => objects.head("a")],
  [{ IfMatch: "e" }, (objects) => objects.open("a", undefined, "e")],
  [{ IfNoneMatch: "*" }, (objects) => objects.put("a", Buffer.of(1), "t", { ifAbsent: true })],
  [{ CopySource: "b/a/x%20y", CopySourceIfMatch: "e" }, (objects) => objects.copy("a/x y", "c", "e")],
  [{ IfMatch: "e" }, (objects) => objects.remove("a", "e")],
  [{ VersionId: "v" }, (objects) => objects.removeVersion("a", { versionId: "v" })],
  [{ StartAfter: "ab", MaxKeys: 1_000 }, (objects) => objects.list("a", { after: "ab" })],
])("sends %j with a time limit, and waits for the response", async (input, request) => {
  const { send, objects } = answering({});
  send.mockReturnValue(new Promise(() => undefined));
  expect(await isPending(request(objects))).toBe(true);
  expect(send.mock.calls).toMatchObject([[{ input }, { abortSignal: "deadline" }]]);
});

test.each([
  { ContentRange: "bytes 1-4/9" },
  { ContentRange: "bytes 2-5/9" },
  { ContentLength: 2 },
  { ETag: "" },
  { Metadata: { "cask-put": "10-x" } },
])("refuses a range with %j, and closes its body", async (wrong) => {
  const valid = { ETag: "e", ContentRange: "bytes 2-4/9", ContentLength: 3, Body: new PassThrough() };
  const open = (answer: object) => answering(answer).objects.open("a", { start: 2, end: 4 });
  expect((await open(valid))?.stat.sizeBytes).toBe(9);
  await expect(open({ ...valid, ...wrong })).rejects.toBeInstanceOf(BadAnswer);
  expect(valid.Body.destroyed).toBe(true);
});

test.each(["a3 a2", "a2 a2", "a1", "b"])("refuses the names %s in a list after a1", async (names) => {
  const { objects } = answering({ IsTruncated: false, Contents: names.split(" ").map((Key) => ({ Key })) });
  await expect(objects.list("a", { after: "a1" })).rejects.toThrow("unordered or contains other names");
});

describe("an empty page that is not the last", () => {
  const emptyPage = (token?: string) => ({ IsTruncated: true, KeyCount: 0, NextContinuationToken: token });
  const pageWith = (Key: string, IsTruncated: boolean) => ({
    IsTruncated,
    Contents: [{ Key }],
    NextContinuationToken: "x",
  });

  test("is continued with its token, and any other page after its last name", async () => {
    const { send, objects } = answering(pageWith("a3", false));
    for (const page of [pageWith("a1", true), emptyPage("t1"), emptyPage("t2"), pageWith("a2", true)]) {
      send.mockResolvedValueOnce(page);
    }
    expect((await listOf(objects.listAll("a"))).map(({ name }) => name)).toEqual(["a1", "a2", "a3"]);
    expect(send.mock.calls.map(([{ input }]) => `${input.StartAfter} ${input.ContinuationToken}`)).toEqual([
      "undefined undefined",
      "a1 undefined",
      "a1 t1",
      "a1 t2",
      "a2 undefined",
    ]);
  });

  test.each([
    ["has no token", emptyPage(), "is incomplete"],
    ["may have lost its objects", { ...emptyPage("t"), KeyCount: undefined }, "is incomplete"],
    ["repeats its token", emptyPage("t"), "does not advance"],
  ])("fails the listing if it %s", async (_what, page, message) => {
    await expect(listOf(answering(page).objects.listAll("a"))).rejects.toThrow(message);
  });

  test("fails the listing if such pages never end", async () => {
    const { send, objects } = answering({});
    send.mockImplementation(async () => emptyPage(`t${send.mock.calls.length}`));
    await expect(listOf(objects.listAll("a"))).rejects.toThrow("does not advance");
    expect(send).toHaveBeenCalledTimes(EMPTY_PAGES_MAX_COUNT + 1);
  });
});

describe("a download that stalls", () => {
  async function read(rest: string, generation = "first") {
    const clock = new ManualClock();
    const traffic = { retries: 0, bytes_in: 0 };
    const first = new PassThrough();
    const bodies: Readable[] = [first];
    const open = jest.fn(async () => {
      bodies.push(Readable.from([Buffer.from(rest)]));
      return { stat: { generation }, body: bodies.at(-1) };
    });
    const opened = { body: first, stat: { sizeBytes: 3, etag: "e", generation: "first" } };
    const replica = new S3Replica(stub({ objects: { open }, name: "a", opened, timing: S3_TIMING, traffic, clock }));
    first.write("ab");
    const result = Readable.from(replica.chunks())
      .toArray()
      .then(
        (chunks) => chunks.join(""),
        ({ message }) => message,
      )
      .then((text) => `${clock.nowMs()}: ${text}`);
    await clock.advance(60_000);
    expect(open).toHaveBeenLastCalledWith("a", { start: 2, end: 2 }, "e");
    expect(bodies.every(({ destroyed }) => destroyed)).toBe(true);
    await replica.close();
    await expect(replica.chunks().next()).rejects.toThrow("was closed");
    return { text: await result, ...traffic };
  }

  test("continues where it was", async () => {
    expect(await read("c")).toEqual({ text: "2800: abc", retries: 1, bytes_in: 3 });
  });

  test("does not continue with another object", async () => {
    expect(await read("c", "other")).toMatchObject({ text: "2800: a has changed since it was opened" });
  });

  test("fails after four attempts with longer waits", async () => {
    expect(await read("")).toMatchObject({ text: expect.stringMatching(/^5200: .* 1 bytes are missing/), retries: 3 });
  });
});

test("a copy has two minutes, a deletion one attempt, and a missing version needs no request", async () => {
  const send = jest.fn().mockResolvedValue(null);
  const objects = new S3Objects(stub({ send }));
  await objects.copy("a", "b", "e");
  await objects.remove("a", "e");
  for (const versionId of [undefined, "null"]) await objects.removeVersion("a", { versionId });
  expect(send.mock.calls.map(([options]) => options)).toEqual([
    { kind: "write", attemptMs: 120_000 },
    { kind: "delete", attempts: 1 },
  ]);
});

test("finds an object that appears while its absence is confirmed", async () => {
  const answer = { ETag: "e", ContentLength: 1, ContentRange: "bytes 0-0/1", Body: new PassThrough() };
  const { send, objects } = answering(answer);
  send.mockRejectedValueOnce({ $metadata: { httpStatusCode: 404 } });
  expect(await objects.head("a")).toEqual({
    etag: "e",
    sizeBytes: 1,
    modifiedMs: 0,
    generation: "e 1 0 ",
    isArchived: false,
  });
  expect(send.mock.calls.map(([{ input }]) => input.Range)).toEqual([undefined, "bytes=0-0", undefined]);
  expect(answer.Body.destroyed).toBe(true);
  expect(answer.Body.emit("error", new Error("late"))).toBe(true);
});

test.each([{}, { IsTruncated: true }, { IsTruncated: false, KeyCount: 1 }])(
  "refuses the empty page %j",
  async (page) => {
    await expect(answering(page).objects.list("a", {})).rejects.toThrow("is incomplete");
  },
);

describe("an opened object", () => {
  function opened(sizeBytes: number) {
    const first = new PassThrough();
    const second = new PassThrough();
    const sleep = jest.fn();
    const stat = { sizeBytes };
    const clock = Object.assign(new ManualClock(), { sleep });
    const open = jest.fn().mockResolvedValue({ stat, body: second });
    const replica = new S3Replica(
      stub({ objects: { open }, name: "a", opened: { stat, body: first }, timing: S3_TIMING, traffic: {}, clock }),
    );
    return { first, second, clock, open, replica };
  }

  test.each([
    [67_108_863, [400, 800, 1_600]],
    [201_326_592, [400, 800, 1_600, 3_200, 6_400, 6_400]],
  ])("of %i bytes is requested again after %j ms", async (size, waits) => {
    const { replica, open, clock } = opened(size);
    open.mockRejectedValue(new Error("reset"));
    await expect(listOf(replica.chunks(1))).rejects.toThrow("S3 failed while reading a: reset");
    expect(clock.sleep.mock.calls.flat()).toEqual(waits);
  });

  test("serves its beginning from the first response, without waiting for the rest", async () => {
    const { replica, first, clock } = opened(4);
    await expect(listOf(replica.chunks(0, 4))).rejects.toThrow("a has 4 bytes");
    first.write("a");
    const reading = listOf(replica.chunks(0, 1));
    await settle();
    first.write("bc");
    expect((await reading).map(String)).toEqual(["a", "b"]);
    expect(first.destroyed).toBe(true);
    expect(clock.pendingTimers).toBe(0);
  });

  test.each([0, 1])(
    "waits for the end of a response from byte %i, so that its connection stays usable",
    async (start) => {
      const { replica, first, second, clock } = opened(2 + start);
      first.write("ab");
      second.write("b");
      const reading = listOf(replica.chunks(start, 1));
      expect(await isPending(reading)).toBe(true);
      expect(first.destroyed).toEqual(start > 0);
      await replica.close();
      await expect(reading).rejects.toThrow("a was closed");
      expect(clock.sleep).not.toHaveBeenCalled();
    },
  );

  test("releases the response of an empty blob", async () => {
    const { replica, first } = opened(0);
    expect(await listOf(replica.chunks())).toEqual([]);
    expect(first.destroyed).toBe(true);
  });
});
