import { Thread } from "../../src/core/threads/thread.ts";
import { DirectoryThread, type TableCalls } from "../../src/files/directory/thread.ts";

afterEach(() => jest.restoreAllMocks());

test("syncs every change of the list, except the note that an upload has begun", async () => {
  const writer = await DirectoryThread.start(":memory:", "series");
  const ask = jest.spyOn(Thread.prototype, "ask");
  const version = { id: "01", bucket: "docs", name: "a", expiresMs: null, sizeBytes: 0, details: "{}" };
  await writer.call({ name: "note", args: [version], nowMs: 1, isCertain: true });
  await writer.call({ name: "publish", args: ["01"], nowMs: 1, isCertain: true });
  const asked = ask.mock.calls.map(([question]) => question as TableCalls);
  await writer.close();
  expect(asked).toMatchObject([
    { calls: [{ name: "note" }], isSynced: false },
    { calls: [{ name: "publish" }], isSynced: true },
  ]);
});
