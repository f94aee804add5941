import type { NodeRequest } from "../../src/client/node-requests.ts";
import { upload } from "../../src/client/upload.ts";
import { verifiedDownload } from "../../src/client/verified-download.ts";
import { hexOf, keyOfBytes } from "../../src/core/key.ts";
import { stub } from "../support/fakes/stub.ts";

const hashOf = (text: string) => hexOf(keyOfBytes(Buffer.from(text)));

test("a repeated upload hashes and counts from the start, and another hash is an error", async () => {
  const json = async (_path: string, { body }: NodeRequest) => {
    for (let i = 0; i < 2; i++) for await (const _chunk of body!() as AsyncIterable<Uint8Array>);
  };
  const onProgress = jest.fn();
  const send = (stored: string) =>
    upload(stub({ json }), "/", { content: "abc", request: {}, onProgress, hashIn: () => hashOf(stored) });
  await send("abc");
  expect(onProgress.mock.calls).toEqual([[3], [3]]);
  await expect(send("abd")).rejects.toMatchObject({ code: "CORRUPT" });
});

test.each([
  ["abcdef", true, "abcdef"],
  ["abcdefg", true, "broken"],
  ["ab", false, "broken"],
])("a download is continued five times if its size is known (%s, %s)", async (text, hasSize, expected) => {
  async function* oneByte(offset: number) {
    yield Buffer.from(text[offset]!);
    if (offset + 1 < text.length) throw new Error("broken");
  }
  const continueAt = async (offset: number) =>
    new Response(ReadableStream.from(oneByte(offset)), {
      headers: hasSize ? { "content-length": `${text.length}` } : {},
    });
  const download = verifiedDownload(await continueAt(0), { sha1: hashOf(text), continueAt });
  expect(await download.text().catch(({ message }) => message)).toBe(expected);
});
