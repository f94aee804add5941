import { CaskError } from "../../../src/core/errors.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { bytesOf } from "../../../src/dht/replica/opened.ts";
import { ObjectContent } from "../../../src/model/objects/object-content.ts";
import { streamOf, stub } from "../../support/fakes/stub.ts";

const part = { key: keyOfBytes(Buffer.from("x")), sizeBytes: 10, blobBytes: 30 };
const absent = async () => {
  throw new CaskError("NOT_FOUND", "no node has the blob");
};

it.each([
  ["whole file", 1, { start: 0, end: 9 }],
  ["range", 1, { start: 2, end: 3 }],
  ["file with several parts", 2, { start: 0, end: 19 }],
])("does not call an object absent whose bytes are missing: %s", async (_what, count, range) => {
  const parts = Array.from({ length: count }, () => part);
  const reader = { getCached: () => null, open: absent, openRange: absent };
  const content = new ObjectContent(reader, { sizeBytes: 10 * count, parts });
  const { signal } = new AbortController();
  await expect(content.openRange(10 * count, range, signal)).rejects.toMatchObject({ code: "DONT_KNOW" });
});

/** Each blob has a footer after its part. */
const BLOBS = ["abc", "defg", "h"].map((text) => ({ text, bytes: Buffer.from(`${text}-footer`) }));

it.each(["whole", "stream"] as const)(
  "returns exactly each range of a file with one or several parts (%s)",
  async (kind) => {
    const openedOf = (bytes: Buffer) => {
      async function* chunks() {
        for (let at = 0; at < bytes.length; at += 2) yield bytes.subarray(at, at + 2);
      }
      return kind === "whole"
        ? { kind, sizeBytes: bytes.length, bytes }
        : { kind, sizeBytes: bytes.length, chunks: chunks(), close: () => undefined };
    };
    const blobOf = (key: string) => BLOBS[Number(key)]?.bytes as Buffer;
    const reader = {
      getCached: () => null,
      open: async (key: string) => openedOf(blobOf(key)),
      openRange: async (key: string, _size: number, { start, end }: { start: number; end: number }) =>
        openedOf(blobOf(key).subarray(start, end + 1)),
    };
    const { signal } = new AbortController();
    for (const count of [1, 3]) {
      const blobs = BLOBS.slice(0, count);
      const text = blobs.map((blob) => blob.text).join("");
      const parts = blobs.map((blob, i) => ({
        key: `${i}`,
        sizeBytes: blob.text.length,
        blobBytes: blob.bytes.length,
      }));
      const content = new ObjectContent(reader as never, { sizeBytes: text.length, parts: parts as never });
      expect((await bytesOf(await content.open(signal))).toString()).toBe(text);
      for (let start = 0; start < text.length; start++) {
        for (let end = start; end < text.length; end++) {
          const opened = await content.openRange(text.length, { start, end }, signal);
          expect([opened.sizeBytes, (await bytesOf(opened)).toString()]).toEqual([
            end - start + 1,
            text.slice(start, end + 1),
          ]);
        }
      }
    }
  },
);

describe("the blobs of an object", () => {
  const { signal } = new AbortController();

  function contentOf(count: number, sizeBytes = 30) {
    const close = jest.fn();
    const open = () => ({ kind: "stream", sizeBytes, chunks: streamOf(), close });
    return {
      close,
      content: new ObjectContent(stub({ getCached: open, open: async () => open() }), {
        sizeBytes: 10 * count,
        parts: Array(count).fill(part),
      }),
    };
  }

  it("come from the cache only if there is one", () => {
    expect([1, 2].map((count) => contentOf(count).content.getCached()?.sizeBytes)).toEqual([10, undefined]);
  });

  it("are opened as a whole if all of a part is wanted, and closed once", async () => {
    const { content, close } = contentOf(2);
    const opened = stub<{ close(): void }>(await content.open(signal));
    opened.close();
    opened.close();
    expect(close).toHaveBeenCalledTimes(1);
  });

  it("are closed and refused if they have another size", async () => {
    const { content, close } = contentOf(1, 31);
    await expect(content.open(signal)).rejects.toThrow("has 31 bytes, not 30");
    expect(close).toHaveBeenCalledTimes(1);
  });
});
