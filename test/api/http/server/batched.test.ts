import { setImmediate as turn } from "node:timers/promises";
import { batched } from "../../../../src/api/http/server/batched.ts";

test("handles the requests of each turn in their order, except those whose client has gone", async () => {
  const handled: unknown[] = [];
  const handler = batched((request) => handled.push(request.url));
  const arrive = (url: string) => {
    const socket = { destroyed: false };
    handler({ url, socket } as never, {} as never);
    return socket;
  };
  const [, gone] = ["/a", "/b", "/c"].map(arrive);
  gone!.destroyed = true;
  expect(handled).toEqual([]);
  await turn();
  arrive("/d");
  expect(handled).toEqual(["/a", "/c"]);
  await turn();
  expect(handled).toEqual(["/a", "/c", "/d"]);
});
