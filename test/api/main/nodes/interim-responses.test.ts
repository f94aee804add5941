import { once } from "node:events";
import { createServer, request, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { SecretCheck } from "../../../../src/api/access/secret-check.ts";
import { guard } from "../../../../src/api/main/nodes/guard.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";

const SECRET = "known to all of them";

async function ask(headers: Record<string, string>) {
  const clock = new ManualClock();
  const writes = { isHanging: false };
  const context = { secrets: new SecretCheck([SECRET]), cluster: { uuid: "self" }, clock, writes };
  let res: ServerResponse | undefined;
  const server = createServer((req, given) => {
    guard(context as never, req, given);
    res = given;
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const statuses: (number | undefined)[] = [];
  const asked = request({
    port: (server.address() as AddressInfo).port,
    headers: { ...headers, "x-cask-cluster-secret": SECRET },
  });
  asked.on("information", ({ statusCode }) => statuses.push(statusCode)).end();
  while (!res) await new Promise(setImmediate);
  const finish = async (response: ServerResponse) => {
    response.end("done");
    const [answer] = await once(asked, "response");
    await once(answer.resume(), "end");
    server.close();
    return [...statuses, answer.statusCode];
  };
  return { clock, writes, end: () => finish(res as ServerResponse) };
}

test("notifies another node that its request is being processed, until the response begins", async () => {
  const { clock, end } = await ask({ "x-cask-node": "self" });
  await clock.advance(3 * 750);
  expect(await end()).toEqual([102, 102, 102, 200]);
  expect(clock.pendingTimers).toBe(0);
});

test("sends nothing while writes to the storage hang", async () => {
  const { clock, writes, end } = await ask({ "x-cask-node": "self" });
  writes.isHanging = true;
  await clock.advance(3 * 750);
  expect(await end()).toEqual([200]);
});

test("stops notifying after 15 minutes without a response", async () => {
  const { clock, end } = await ask({ "x-cask-node": "self" });
  await clock.advance(16 * 60_000);
  expect(await end()).toHaveLength(1_200 + 1);
});

test("sends nothing before the response to a Go node", async () => {
  const { clock, end } = await ask({});
  await clock.advance(3 * 750);
  expect(await end()).toEqual([200]);
});
