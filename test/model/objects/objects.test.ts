import { CaskError } from "../../../src/core/errors.ts";
import { slow, whileBlocked } from "../../support/fakes/slow.ts";
import { streamOf, stub } from "../../support/fakes/stub.ts";
import { bodyOf, OBJECT, type ObjectNode, openObjectNodes, UNREAD_BODY } from "../../support/metadata/object-nodes.ts";
import { addObject } from "../../support/metadata/rows.ts";

const { signal } = new AbortController();

test("an invalid bucket or object key is refused", async () => {
  const { objects, multipart, cacheObjects } = (await openObjectNodes()).a;
  const refusal = { code: "BAD_REQUEST" };
  for (const invalid of [{ bucket: "X" }, { name: ".." }, { name: "" }]) {
    const object = { ...OBJECT, ...invalid };
    await expect(objects.put(object, UNREAD_BODY)).rejects.toMatchObject(refusal);
    await expect(objects.remove(object.bucket, object.name)).rejects.toMatchObject(refusal);
    await expect(multipart.begin(object)).rejects.toMatchObject(refusal);
  }
  await expect(cacheObjects.put({ ...OBJECT, name: ".." }, false, UNREAD_BODY, signal)).rejects.toMatchObject(refusal);
  await expect(objects.findDeleted("X", "a")).rejects.toMatchObject(refusal);
  await expect(objects.list("X", { limit: 1 })).rejects.toMatchObject(refusal);
});

describe("an upload", () => {
  /** Returns an object, and the state of the version that its upload makes. */
  function watched({ metastore }: ObjectNode, expected?: string) {
    const onBegin = jest.fn();
    const id = () => onBegin.mock.lastCall[0] as string;
    return { object: { ...OBJECT, expected, onBegin }, id, state: () => metastore.table.version(id())?.state };
  }

  test("reports its replicas, and whether it overwrote an object", async () => {
    const { a } = await openObjectNodes();
    expect(await a.put("old")).toMatchObject({ isNew: true, copies: 2, replicas: 2, wanted: 2 });
    expect(await a.put("newer")).toMatchObject({ isNew: false, version: { sizeBytes: 5 } });
  });

  test("stores its data while peers are still asked for their changes", async () => {
    const { a, network, clock, drives } = await openObjectNodes({ quorum: 1 });
    await a.put("old");
    await clock.advance(10_000);
    const peer = slow();
    network.send = async function* (parts) {
      await peer();
      yield* [...parts];
    };
    await whileBlocked(
      peer,
      () => a.put("newer"),
      () => {
        expect(drives[0].blobs.size).toBe(2);
        expect(a.current()?.sizeBytes).toBe(3);
      },
    );
  });

  test("over the quota is refused before its body is read, or as soon as its size is known", async () => {
    const { a, drives } = await openObjectNodes();
    await a.objects.bucketRequests.set("docs", { quotaBytes: 3 });
    await expect(a.objects.put(OBJECT, UNREAD_BODY)).rejects.toThrow("quota");
    await expect(a.objects.put(OBJECT, { ...bodyOf("four"), sizeBytes: undefined })).rejects.toThrow("quota");
    expect(drives[0].blobs.size).toBe(0);
  });

  test("that will expire is refused before its body is read while the time is uncertain", async () => {
    const { a } = await openObjectNodes();
    await a.objects.bucketRequests.set("docs", { ttlSeconds: 1 });
    jest.spyOn(a.metastore.clock, "exactMs").mockImplementation(() => {
      throw new CaskError("DONT_KNOW", "clock skew");
    });
    await expect(a.objects.put(OBJECT, UNREAD_BODY)).rejects.toThrow("clock skew");
  });

  test("stores no data if its body fails a check, or its pending version can't be recorded", async () => {
    const { a, drives } = await openObjectNodes();
    const checkStaged = () => Promise.reject(new Error("wrong checksum"));
    await expect(a.objects.put(OBJECT, { ...bodyOf("new"), checkStaged })).rejects.toThrow("wrong checksum");
    a.disk.isFull = true;
    await expect(a.put("new", { expected: "absent" })).rejects.toMatchObject({ code: "NO_SPACE" });
    expect(drives[0].blobs.size).toBe(0);
  });

  test("is left to the garbage collector if its condition or its replication fails", async () => {
    const { a, drives, idle } = await openObjectNodes();
    const conditional = watched(a, "present");
    await expect(a.objects.put(conditional.object, bodyOf("new"))).rejects.toMatchObject({
      code: "PRECONDITION_FAILED",
    });
    expect(conditional.state()).toBe("gone");
    drives[1].onPut = "failing";
    const plain = watched(a);
    await expect(a.objects.put(plain.object, bodyOf("new"))).rejects.toMatchObject({ code: "TOO_FEW_COPIES" });
    await idle();
    expect(plain.state()).toBe("gone");
  });

  test("without a condition records a pending version only when it fails", async () => {
    const { a, drives, idle } = await openObjectNodes();
    const { object, state } = watched(a);
    const drive = jest.fn(drives[0].put.bind(drives[0]));
    drives[0].put = drive;
    const uploading = whileBlocked(
      drive,
      () => a.objects.put(object, bodyOf("new")),
      () => {
        expect(state()).toBeUndefined();
        jest.spyOn(a.metastore, "write").mockRejectedValueOnce(new Error("EIO"));
      },
    );
    await expect(uploading).rejects.toThrow("EIO");
    await idle();
    expect(state()).toBe("open");
  });

  test("and a copy end when their client leaves", async () => {
    const { a, expectAbortable } = await openObjectNodes();
    const { version } = await a.put("old");
    await expectAbortable((client) => a.objects.put(OBJECT, bodyOf("new"), client));
    await expectAbortable((client) => a.objects.copy(version, OBJECT, client));
    await expectAbortable((client) => a.objects.copy(version, OBJECT, client), "onGet");
  });
});

test("a copy closes its source, also if it fails", async () => {
  const { a, b } = await openObjectNodes();
  const close = jest.fn();
  const copy = () => {
    const source = { kind: "stream", sizeBytes: 3, chunks: streamOf(Buffer.from("old")), close };
    return a.objects.writeOpened({ ...OBJECT, expected: "absent" }, stub(source), { signal });
  };
  const copying = copy();
  expect(close).not.toHaveBeenCalled();
  await copying;
  expect(await b.textOf(b.current())).toBe("old");
  await expect(copy()).rejects.toMatchObject({ code: "PRECONDITION_FAILED" });
  expect(close).toHaveBeenCalledTimes(2);
});

test("a change to a version that has ended says why it can't be made", async () => {
  const { a } = await openObjectNodes();
  const { version } = await a.put("old");
  await a.put("new");
  const publish = () => a.objects.uploads.publish({ expected: undefined, upload: async () => version });
  await expect(publish()).rejects.toMatchObject({ code: "INTERNAL" });
  expect(await a.objects.remove("docs", "a")).toBe(true);
  await expect(publish()).rejects.toMatchObject({ code: "NAME_DELETED" });
  await expect(a.objects.setAttributes(async () => version, { tags: {} })).rejects.toThrow(
    "replaced or deleted meanwhile",
  );
});

describe("undeleting", () => {
  test("restores an expired object that the node has missed", async () => {
    const { a, b, clock, withoutA, finish } = await openObjectNodes({ quorum: 1 });
    await withoutA(() => b.put("old", { expiresMs: clock.wallMs() + 1_000 }));
    await clock.advance(1_000);
    const deleted = await a.objects.findDeleted("docs", "a");
    await finish(a.objects.copy(deleted, OBJECT, signal));
    expect(await a.textOf(a.current())).toBe("old");
  });

  test("is refused if there is a newer object, which is then on a quorum", async () => {
    const { a, b } = await openObjectNodes();
    await a.put("old");
    await a.objects.remove("docs", "a");
    await addObject(a.metastore, "docs", "a");
    await expect(a.objects.findDeleted("docs", "a")).rejects.toMatchObject({ code: "PRECONDITION_FAILED" });
    expect(b.current()).not.toBeNull();
  });
});
