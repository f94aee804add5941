import type { NodeRequest } from "../../src/client/node-requests.ts";
import { upload } from "../../src/client/upload.ts";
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

test("a browser sends a stream as a whole, and verifies it with a hash of its own", async () => {
  const { getBuiltinModule } = process;
  Reflect.set(process, "getBuiltinModule", undefined);
  try {
    await jest.isolateModulesAsync(async () => {
      const inBrowser = await import("../../src/client/upload.ts");
      const json = (_path: string, { body }: NodeRequest) => (body!() as Blob).text();
      expect(
        await inBrowser.upload(stub({ json }), "/", {
          content: new Blob(["abc"]).stream(),
          request: {},
          hashIn: hashOf,
        }),
      ).toBe("abc");
    });
  } finally {
    process.getBuiltinModule = getBuiltinModule;
  }
});
