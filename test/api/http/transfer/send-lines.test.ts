import { createServer } from "node:http";
import { sendLines } from "../../../../src/api/http/transfer/responses.ts";
import { FakeResponse } from "../../../support/fakes/fake-response.ts";
import { settle } from "../../../support/fakes/manual-clock.ts";
import { stub } from "../../../support/fakes/stub.ts";

test("other requests take their turn between the lines, even if the client reads at once", async () => {
  let turns = 0;
  let isDone = false;
  const turn = () => {
    turns++;
    if (!isDone) setImmediate(turn);
  };
  const server = createServer((_req, res) => {
    turn();
    const lines = Array.from({ length: 100 }, (_, i) => ({ i, text: "x".repeat(1_000) }));
    void sendLines(res, lines).finally(() => {
      isDone = true;
    });
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  try {
    const response = await fetch(`http://127.0.0.1:${(server.address() as { port: number }).port}/`);
    expect((await response.text()).trim().split("\n")).toHaveLength(100);
    expect(turns).toBeGreaterThanOrEqual(100);
  } finally {
    server.close();
  }
});

test("collects short lines until they have the given length", async () => {
  const res = new FakeResponse();
  await sendLines(stub(res), [1, 2, 3, 4, 5], 4);
  expect(res.statusCode).toBe(200);
  expect(res.headers).toEqual({ "content-type": "application/x-ndjson" });
  expect(res.chunks).toEqual(["1\n2\n", "3\n4\n", "5\n"]);
});

test("waits for a slow client, and stops when it has gone", async () => {
  const res = Object.assign(new FakeResponse(), { isFull: true });
  const sent = sendLines(stub(res), [1, 2, 3]);
  await settle();
  expect(res.body).toBe("1\n");
  res.emit("drain");
  await settle();
  res.destroy();
  await sent;
  expect(res.body).toBe("1\n2\n");
  expect(res.eventNames()).toEqual([]);
});
