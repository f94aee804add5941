import { Thread } from "../../../../src/core/threads/thread.ts";
import type { TableCall } from "../../../../src/model/metadata/store/writer/thread.ts";
import { type TableCalls, WriterThread } from "../../../../src/model/metadata/store/writer/thread.ts";

afterEach(() => jest.restoreAllMocks());

test("syncs every metadata write, except an upload's pending row", async () => {
  const writer = await WriterThread.start(":memory:", "series", () => undefined);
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

const callOf = (name: TableCall["name"], ...args: unknown[]) => ({ name, args, nowMs: 1, isCertain: true });

test("up to 1,000 calls share a sync, one that fails takes no other with it, and all end before the thread", async () => {
  const writer = await WriterThread.start(":memory:", "series", () => undefined);
  const ask = jest.spyOn(Thread.prototype, "ask");
  const close = jest.spyOn(Thread.prototype, "close");
  ask.mockRejectedValueOnce(new Error("crashed"));
  await expect(writer.call(callOf("end", "a"))).rejects.toMatchObject({
    code: "STORAGE_FAILED",
    message: "the metadata database: it has stopped: crashed",
  });
  const results = [...Array(1_001).fill(callOf("remove", "docs", "a")), callOf("begin")].map((call) =>
    writer.call(call).catch(({ code }) => code),
  );
  await writer.close();
  expect(ask.mock.calls.map(([question]) => (question as TableCalls).calls?.length ?? question)).toEqual([
    1,
    1_000,
    2,
    "close",
  ]);
  expect(await Promise.all(results.slice(-2))).toEqual([0, "STORAGE_FAILED"]);
  expect(close.mock.calls.length).toBe(1);
  await expect(writer.call(callOf("end", "a"))).rejects.toThrow("was closed");
});
