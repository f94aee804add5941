import { keyOfBytes } from "../../../src/core/key.ts";
import type { BlobBody } from "../../../src/dht/peer/peer.ts";
import { openStream } from "../../../src/dht/replica/opened.ts";
import { isSmall, readVerified, verifiedChunks } from "../../../src/dht/replica/verify.ts";
import { bytesOf, collect } from "../../support/storage/store-blob.ts";

const BYTES = bytesOf(400_000);
const KEY = keyOfBytes(BYTES);
const EMPTY = new Uint8Array(0);

function setUp(chunks: readonly Uint8Array[]) {
  const results: string[] = [];
  const hashed = async (result: string) => void results.push(result);
  const body: BlobBody = {
    sizeBytes: BYTES.length,
    chunks: (async function* () {
      yield* chunks;
    })(),
    close: () => undefined,
    hashed,
  };
  return { body, results };
}

describe.each([
  ["readVerified", readVerified],
  ["verifiedChunks", (body: BlobBody, key: typeof KEY) => collect(verifiedChunks(body, key))],
])("%s", (_name, read) => {
  test("returns bytes that match the key, and reports that", async () => {
    const { body, results } = setUp([BYTES.subarray(0, 1_000), BYTES.subarray(1_000)]);
    expect((await read(body, KEY)).equals(BYTES)).toBe(true);
    expect(results).toEqual(["verified"]);
  });

  test("rejects other bytes, and reports that", async () => {
    const { body, results } = setUp([Buffer.from(BYTES).fill(0, 399_999)]);
    await expect(read(body, KEY)).rejects.toMatchObject({ code: "CORRUPT" });
    expect(results).toEqual(["corrupt"]);
  });

  test("rejects additional bytes, even if all earlier ones are right", async () => {
    const { body } = setUp([BYTES, Buffer.from("x")]);
    await expect(read(body, KEY)).rejects.toMatchObject({ code: "CORRUPT" });
  });
});

test("readVerified ignores empty chunks in any position", async () => {
  const { body } = setUp([EMPTY, BYTES, EMPTY, EMPTY]);
  expect((await readVerified(body, KEY)).equals(BYTES)).toBe(true);
});

test("a blob is small up to 1,088 KiB", () => {
  expect([1_114_112, 1_114_113].map(isSmall)).toEqual([true, false]);
});

test("a single chunk is returned without a copy", async () => {
  expect((await readVerified(setUp([BYTES]).body, KEY)).buffer === BYTES.buffer).toBe(true);
});

test("a stream closes its replica when its reader leaves after the first chunk", async () => {
  const close = jest.fn();
  const opened = await openStream({ ...setUp([BYTES.subarray(0, 1), BYTES.subarray(1)]).body, close }, KEY);
  for await (const _chunk of opened.chunks) break;
  expect(close).toHaveBeenCalledTimes(1);
});
