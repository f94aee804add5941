import { once } from "node:events";
import { createServer, type IncomingHttpHeaders, type RequestListener, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { keyOfBytes } from "../../../src/core/key.ts";
import { HttpPeer } from "../../../src/dht/peer/http-peer.ts";
import { NodeClient } from "../../../src/dht/peer/node-client.ts";
import { answeringChallenges } from "../../../src/dht/peer/proof.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";

const SECRET = "the node secret";
const KEY = keyOfBytes(Buffer.from("a blob"));

let server: Server;
let url: string;
let handler: RequestListener;
let seen: IncomingHttpHeaders[];
let client: NodeClient;
let peer: HttpPeer;

const absent: RequestListener = (_req, res) => res.writeHead(404, { "content-length": 0 }).end();
const olderNode: RequestListener = (_req, res) => res.writeHead(403, { "content-length": 0 }).end();
const nodeWith = (...secrets: string[]) => answeringChallenges(absent, () => secrets);
const hasSentSecret = () => JSON.stringify(seen).includes(SECRET);

beforeEach(async () => {
  seen = [];
  server = createServer((req, res) => {
    seen.push(req.headers);
    handler(req, res);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const options = { nodeSecret: () => SECRET, authorities: undefined, clock: new ManualClock() };
  client = new NodeClient(options);
  peer = new HttpPeer({ ...options, uuid: "other", baseUrl: url });
});
afterEach(async () => {
  await Promise.all([client.close(), peer.close()]);
  server.closeAllConnections();
  server.close();
});

const post = () => client.post(url, "/heartbeat/", {}, undefined);
const askBothWays = () => Promise.allSettled([post(), peer.get(KEY)]);

test.each<[string, RequestListener, string]>([
  ["another program", absent, "is it a cask node?"],
  ["a node with another secret", nodeWith("another secret"), "must be the same on all nodes"],
  ["a node of 0.10", olderNode, "upgrade it first"],
  [
    "a program that repeats the challenge",
    (req, res) => res.setHeader("x-cask-proof", String(req.headers["x-cask-challenge"]).split(".")[1]!).end(),
    "is it a cask node?",
  ],
])("%s gets no secret", async (_name, answer, advice) => {
  handler = answer;
  const refusal = { status: "rejected", reason: { message: expect.stringContaining(advice) } };
  expect(await askBothWays()).toMatchObject([refusal, refusal]);
  expect(hasSentSecret()).toBe(false);
});

test("a node proves the secret once for each connection, also if that is its former one", async () => {
  handler = nodeWith("the next secret", SECRET);
  let connectionCount = 0;
  server.on("connection", () => connectionCount++);
  for (let i = 0; i < 10; i++) expect((await post()).status).toBe(404);
  expect(seen.filter((headers) => headers["x-cask-challenge"])).toHaveLength(connectionCount);
  expect(connectionCount).toBeLessThan(5);
});

test("a program that takes a node's address gets no secret, even with that node's last proof", async () => {
  handler = nodeWith(SECRET);
  await askBothWays();
  const challenge = { "x-cask-challenge": String(seen[0]?.["x-cask-challenge"]) };
  const proof = (await fetch(url, { headers: challenge })).headers.get("x-cask-proof") as string;
  handler = (_req, res) => res.setHeader("x-cask-proof", proof).end();
  seen = [];
  server.closeAllConnections();
  // The first requests may still be written to a connection that has been cut.
  while (seen.length < 4) await askBothWays();
  expect(hasSentSecret()).toBe(false);
});

test("a node behind a proxy that ends each connection after one request is reached", async () => {
  handler = (req, res) => nodeWith(SECRET)(req, res.setHeader("connection", "close"));
  expect((await post()).status).toBe(404);
});

test("a client without the secret gets no proof", async () => {
  handler = nodeWith(SECRET);
  const answer = await fetch(url, { headers: { "x-cask-challenge": "a-nonce.a-guess" } });
  expect(answer.status).toBe(403);
  expect(answer.headers.get("x-cask-proof")).toBe("none");
});
