import { once } from "node:events";
import type { RequestListener } from "node:http";
import { createServer, type Server } from "node:https";
import type { AddressInfo } from "node:net";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { NodeClient } from "../../../src/dht/peer/node-client.ts";
import { answeringChallenges } from "../../../src/dht/peer/proof.ts";
import { Targets } from "../../../src/model/notifications/targets.ts";
import { selfSigned, selfSignedFiles } from "../../support/self-signed.ts";

let server: Server;
let url: string;

beforeEach(async () => {
  const handler: RequestListener = (_req, res) => res.setHeader("connection", "close").end("{}");
  server = createServer(
    selfSigned("one"),
    answeringChallenges(handler, () => [""]),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
});
afterEach(async () => {
  jest.restoreAllMocks();
  await once(server.close(), "close");
});

/** Returns a function that counts how often Node.js has been given a list of authorities to parse. */
function countParsing(): () => number {
  const tls = process.getBuiltinModule("node:tls");
  const spy = jest.spyOn(tls, "createSecureContext");
  return () => spy.mock.calls.filter(([options]) => options?.ca).length;
}

test("connections to nodes and webhooks parse the authorities once", async () => {
  const authorities = [selfSigned("one").cert];
  const parsedCount = countParsing();
  const client = new NodeClient({ nodeSecret: () => "", authorities });
  const targets = new Targets({ webhooks: [{ name: "hook", url }], authorities, region: "", clock: new SystemClock() });
  for (let i = 0; i < 3; i++) {
    expect((await client.post(url, "/", {}, undefined)).status).toBe(200);
    expect(await targets.test("hook")).toBeNull();
  }
  expect(parsedCount()).toBe(1);
  await client.close();
});

test("a webhook with a client certificate parses them once", async () => {
  const parsedCount = countParsing();
  const webhooks = [{ name: "hook", url, ...selfSignedFiles("other") }];
  const authorities = [selfSigned("one").cert];
  const targets = new Targets({ webhooks, authorities, region: "", clock: new SystemClock() });
  for (let i = 0; i < 3; i++) expect(await targets.test("hook")).toBeNull();
  expect(parsedCount()).toBe(1);
});

test("an authority that a reload has removed is refused at the next connection", async () => {
  const authorities = [selfSigned("one").cert];
  const client = new NodeClient({ nodeSecret: () => "", authorities });
  await client.post(url, "/", {}, undefined);
  authorities.splice(0, 1, selfSigned("other").cert);
  await expect(client.post(url, "/", {}, undefined)).rejects.toThrow("unknown authority");
  await client.close();
});
