import { LateWriter, type TableCall, type TableWriter } from "../../../../src/model/metadata/store/writer/thread.ts";

const CALL: TableCall = { name: "end", args: [], nowMs: 0, isCertain: true };

test("the metadata database is opened once there is space, and closed if it was opened", async () => {
  const writer: TableWriter = { call: async () => "written", close: jest.fn(async () => undefined) };
  const open = jest.fn(async () => writer).mockRejectedValueOnce(new Error("the disk is full"));
  const late = new LateWriter(open);
  await late.close();
  expect(open).not.toHaveBeenCalled();
  await expect(late.call(CALL)).rejects.toThrow("the disk is full");
  expect(await Promise.all([late.call(CALL), late.call(CALL)])).toEqual(["written", "written"]);
  expect(open).toHaveBeenCalledTimes(2);
  await late.close();
  expect(writer.close).toHaveBeenCalledTimes(1);
});
