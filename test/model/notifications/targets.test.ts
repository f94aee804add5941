import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { Targets } from "../../../src/model/notifications/targets.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { until } from "../../support/processes/processes.ts";

test("the time limit of an attempt begins when it has a connection", async () => {
  const held: ServerResponse[] = [];
  const server = createServer((_req, res) => held.push(res));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const clock = new ManualClock();
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  const targets = new Targets({ webhooks: [{ name: "hook", url }], authorities: undefined, region: "", clock });
  try {
    const attempts = Array.from({ length: 65 }, () => targets.test("hook"));
    await until("all connections are in use", async () => held.length === 64);
    await clock.advance(10_000);
    expect(await attempts[0]).toEqual({ message: "no answer within 10 s", isAnswer: false });
    await until("the last request", async () => held.length === 65);
    held[64]?.end();
    expect(await attempts[64]).toBeNull();
  } finally {
    targets.close();
    server.close().closeAllConnections();
  }
});
