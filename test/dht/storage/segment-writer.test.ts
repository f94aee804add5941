import { keyOfBytes } from "../../../src/core/key.ts";
import { SegmentSalt } from "../../../src/dht/storage/segments/record-format.ts";
import { SegmentFolder } from "../../../src/dht/storage/segments/segment-folder.ts";
import { SegmentWriter } from "../../../src/dht/storage/segments/writer.ts";
import { settle } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { stub } from "../../support/fakes/stub.ts";

const KEY = keyOfBytes(Buffer.of(1));

/** Fails the named calls once. Notes each call, and if it begins before the last one has ended. */
function disk(...failing: string[]) {
  const calls: string[] = [];
  let running = 0;
  const call = (name: string) => async (bytes?: { length?: number }) => {
    const note = running++ > 0 ? `early:${name}` : name;
    await settle();
    running--;
    calls.push(note);
    if (failing[0] === name) throw new Error(failing.shift());
    return name === "open" ? handle : { bytesWritten: bytes?.length };
  };
  const handle: object = Object.fromEntries(
    ["write", "sync", "datasync", "truncate", "close"].map((name) => [name, call(name)]),
  );
  return { calls, handle, files: { open: call("open"), unlink: call("unlink") }, record: call("record") };
}

function writerOn(
  { calls, handle }: ReturnType<typeof disk>,
  maxSegmentBytes = 1e9,
  areWritesSynced = false,
  place = { hasSegment: true },
) {
  return new SegmentWriter(
    {
      create: async () => {
        calls.push("create");
        return stub({ handle, segment: { id: 1, endBytes: 64, salt: SegmentSalt.make(new SeededRandom(1)) } });
      },
      sizeInPlace: async ({ segment }) => (place.hasSegment ? segment.endBytes : null),
      onTruncated: () => void calls.push("truncated"),
      maxSegmentBytes,
      areWritesSynced,
      nowSeconds: () => 0,
      onWritten: ({ length }) => void calls.push(`${length}`),
      onUncertain: () => void calls.push("uncertain"),
    },
    undefined,
  );
}

const blob = (bytes: number) => [{ kind: "blob", key: KEY, bytes: Buffer.alloc(bytes) } as const];

test.each([
  [["write"], "truncate sync"],
  [["datasync"], "datasync truncate sync close create"],
  [["write", "truncate"], "truncate uncertain close create"],
])("after a failure of %j, a segment is used again only if its state is known", async (failing, between) => {
  const on = disk(...failing);
  const writer = writerOn(on);
  await expect(writer.append(blob(1))).rejects.toMatchObject({ code: "STORAGE_FAILED" });
  await Promise.all([writer.append(blob(1)), writer.close()]);
  expect(on.calls.join(" ")).toBe(`create write ${between} write datasync 1 close`);
});

test("a write that syncs itself gives up its segment when it fails", async () => {
  const on = disk("write");
  const writer = writerOn(on, 1e9, true);
  await expect(writer.append(blob(1))).rejects.toMatchObject({ code: "STORAGE_FAILED" });
  await writer.append(blob(1));
  expect(on.calls.join(" ")).toBe("create write truncate sync close create write 1");
});

test("a segment that is out of place takes no record until it is back, and no other takes its place", async () => {
  const on = disk();
  const place = { hasSegment: false };
  const writer = writerOn(on, 1e9, true, place);
  await writer.beginSegment();
  await expect(writer.append(blob(1))).rejects.toMatchObject({ code: "STORAGE_FAILED" });
  await expect(writer.append(blob(1))).rejects.toMatchObject({ code: "STORAGE_FAILED" });
  await expect(writer.beginSegment()).rejects.toMatchObject({ code: "STORAGE_FAILED" });
  expect(on.calls.join(" ")).toBe("create");
  place.hasSegment = true;
  await writer.append(blob(1));
  expect(on.calls.join(" ")).toBe("create write 1");
});

test("waiting records share a sync up to 4 MiB", async () => {
  const on = disk();
  const writer = writerOn(on);
  await Promise.all(Array.from({ length: 9 }, () => writer.append(blob(500_000))));
  expect(on.calls.join(" ")).toBe("create write datasync 8 write datasync 1");
});

test("on a small volume they share it up to 1 MiB, and a full segment is closed", async () => {
  const on = disk();
  const writer = writerOn(on, 2e6);
  await Promise.all([1.1e6, 4e5, 4e5, 4e5].map((bytes) => writer.append(blob(bytes))));
  expect(on.calls.join(" ")).toBe("create write datasync 1 write datasync 2 close create write datasync 1");
});

test("a new segment is durable before it is recorded, and removed if that fails", async () => {
  const { calls, files, record } = disk("record");
  await expect(new SegmentFolder(stub(files), "/").create(1, new SeededRandom(1), stub(record))).rejects.toThrow(
    "record",
  );
  expect(calls.join(" ")).toBe("open write sync open sync close record close unlink");
});

test("a segment is removed after its marker is durable", async () => {
  const { calls, files } = disk();
  const folder = new SegmentFolder(stub(files), "/");
  await folder.remove(stub({ id: 1, path: "/a" }));
  await folder.forget(1);
  expect(calls.join(" ")).toMatch(/^open .*sync close unlink open sync close unlink$/);
});

test("a batch and a segment are filled to their last byte", async () => {
  const on = disk();
  const writer = writerOn(on, 64 + 48 + 1_048_576);
  await writer.append(blob(0));
  await Promise.all([524_240, 524_240, 0].map((bytes) => writer.append(blob(bytes))));
  await writer.close();
  await writer.close();
  expect(on.calls.join(" ")).toBe("create write datasync 1 write datasync 2 close create write datasync 1 close");
});
