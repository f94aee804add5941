import { createServer, type IncomingMessage, type RequestListener, type Server, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { NodeClient, UuidConflict } from "../../../src/dht/peer/node-client.ts";
import { answeringChallenges } from "../../../src/dht/peer/proof.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { isPending } from "../../support/fakes/stub.ts";
import { nodeInfoOf } from "../../support/gossip/node-infos.ts";

const HEARTBEAT_ANSWER_MAX_BYTES = 1_048_576;
type Answer = (req: IncomingMessage, res: ServerResponse, body: string) => void;

const client = new NodeClient({ nodeSecret: () => "derived-secret", authorities: undefined });
const own = nodeInfoOf("own");
let server: Server;
let url: string;
let answer: Answer;

beforeAll(async () => {
  const handler: RequestListener = async (req, res) => {
    const parts: Buffer[] = [];
    for await (const part of req) parts.push(part as Buffer);
    answer(req, res, Buffer.concat(parts).toString());
  };
  server = createServer(answeringChallenges(handler, () => ["derived-secret", "secret", ""]));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
});

afterAll(async () => {
  await client.close();
  server.closeAllConnections();
  await new Promise((resolve) => server.close(resolve));
});

const answers = (status: number, body: unknown) => {
  answer = (_req, res) => {
    res.writeHead(status, { "content-type": "application/json" });
    res.end(typeof body === "string" ? body : JSON.stringify(body));
  };
};
const inUse = { code: "UUID_IN_USE", message: "the UUID own belongs to the live node at http://other" };
const failed = (message: string) => ({ code: "PEER_FAILED", message: expect.stringContaining(message) });

test("sends its own node info with the derived secret, and returns that of the other node", async () => {
  let seen: unknown[] = [];
  answer = (req, res, body) => {
    seen = [req.method, req.url, req.headers["x-cask-cluster-secret"], JSON.parse(body)];
    res.end(JSON.stringify(nodeInfoOf("b", { known_store: "s" })));
  };
  expect(await client.exchange(url, own)).toEqual(nodeInfoOf("b", { known_store: "s" }));
  expect(seen).toEqual(["POST", "/heartbeat/", "derived-secret", own]);
});

test("keeps the path of a base URL", async () => {
  let seen = "";
  answer = (req, res) => {
    seen = req.url as string;
    res.end(JSON.stringify(nodeInfoOf("b")));
  };
  await client.exchange(`${url}/behind/a/proxy`, own);
  expect(seen).toBe("/behind/a/proxy/heartbeat/");
});

test("only its own deadline ends a request to a node that pauses before its headers and within its body", async () => {
  const pauseMs = 1_200; // undici checks its own timeouts about once a second
  answer = async (_req, res) => {
    const body = JSON.stringify(nodeInfoOf("b"));
    await sleep(pauseMs);
    res.write(body.slice(0, 1));
    await sleep(pauseMs);
    res.end(body.slice(1));
  };
  const patient = new NodeClient({ nodeSecret: () => "secret", authorities: undefined, clock: new ManualClock() });
  expect(await patient.exchange(url, own)).toEqual(nodeInfoOf("b"));
  await patient.close();
});

test("rejects with FORBIDDEN after a 403, and says what to compare", async () => {
  answers(403, "no");
  await expect(client.exchange(url, own)).rejects.toMatchObject({
    code: "FORBIDDEN",
    message: expect.stringContaining("CASK_CLUSTER_SECRET"),
  });
});

describe("a 409 response", () => {
  const conflict = async () => {
    const error = await client.exchange(url, own).catch((thrown: unknown) => thrown);
    expect(error).toBeInstanceOf(UuidConflict);
    return error as UuidConflict;
  };

  test("with a holder is a conflict that includes the node info of the holder", async () => {
    const holder = nodeInfoOf("own", { start_nonce: "other" });
    answers(409, { error: inUse, holder });
    expect(await conflict()).toMatchObject({ message: inUse.message, nodeInfo: holder });
  });

  test("without a holder is a conflict too", async () => {
    answers(409, { error: inUse });
    expect(await conflict()).toMatchObject({ message: inUse.message, nodeInfo: null });
  });

  test.each([
    ["incomplete", { uuid: 5 }],
    ["another node", nodeInfoOf("someone-else")],
    ["not an object", "other"],
  ])("is treated as one without a holder if the holder is %s", async (_name, holder) => {
    answers(409, { error: inUse, holder });
    expect((await conflict()).nodeInfo).toBeNull();
  });

  test("of another cluster keeps its reason", async () => {
    answers(409, { error: { code: "OTHER_CLUSTER", message: "both have files" } });
    await expect(client.exchange(url, own)).rejects.toMatchObject({
      code: "OTHER_CLUSTER",
      message: "both have files",
    });
  });

  test("has a limited message length", async () => {
    answers(409, { error: { code: "UUID_IN_USE", message: "x".repeat(100_000) } });
    expect((await conflict()).message).toHaveLength(500);
  });

  test.each([
    ["plain text", "conflict"],
    ["another error code", { error: { code: "KEY_COLLISION" } }],
    ["an empty body", ""],
  ])("is not from a cask node if it has %s, and rejects with PEER_FAILED", async (_name, body) => {
    answers(409, body);
    await expect(client.exchange(url, own)).rejects.toMatchObject(failed("answered 409"));
  });
});

test.each([500, 404, 301, 204])("rejects with PEER_FAILED for %p", async (status) => {
  answers(status, status === 204 ? "" : { error: {} });
  await expect(client.exchange(url, own)).rejects.toMatchObject(failed(`answered ${status}`));
});

test.each([
  ["an HTML page", "<html>hello</html>"],
  ["a list", "[]"],
  ["an empty body", ""],
  ["another object", '{"name":"something else"}'],
])("rejects a 200 response that has %s with PEER_FAILED, and names the other node", async (_name, body) => {
  answers(200, body);
  await expect(client.exchange(url, own)).rejects.toMatchObject(failed("is it a cask node?"));
});

test("rejects a response that is too long", async () => {
  answers(200, JSON.stringify({ ...nodeInfoOf("b"), more: "x".repeat(HEARTBEAT_ANSWER_MAX_BYTES) }));
  await expect(client.exchange(url, own)).rejects.toMatchObject(failed("too long"));
});

test("rejects with PEER_FAILED and the reason if the connection is refused or cut", async () => {
  answer = (_req, res) => res.destroy();
  await expect(client.exchange(url, own)).rejects.toMatchObject(failed(`cannot reach ${url}: `));
  answer = (_req, res) => {
    res.writeHead(200, { "content-length": "100" });
    res.write("{");
    setImmediate(() => res.destroy());
  };
  await expect(client.exchange(url, own)).rejects.toMatchObject(failed(`cannot reach ${url}: `));
  await expect(client.exchange("http://127.0.0.1:1", own)).rejects.toMatchObject(failed("ECONNREFUSED"));
});

describe("a request ends", () => {
  const clock = new ManualClock();
  const timed = new NodeClient({ nodeSecret: () => "", authorities: undefined, clock });
  afterAll(() => timed.close());

  test.each([
    ["the node does not respond", ""],
    ["the response arrives byte by byte", " "],
  ])("after 1.5 s if %s", async (_what, byte) => {
    const arrived = new Promise<ServerResponse>((resolve) => {
      answer = (_req, res) => resolve(res);
    });
    const exchanged = timed.exchange(url, own);
    const res = await arrived;
    for (const ms of [500, 500, 499]) {
      if (byte) res.write(byte);
      await clock.advance(ms);
    }
    expect(await isPending(exchanged)).toBe(true);
    await clock.advance(1);
    await expect(exchanged).rejects.toMatchObject(failed("did not respond within 1500 ms"));
  });

  test("if it is aborted", async () => {
    const controller = new AbortController();
    answer = () => controller.abort(new Error("stopped"));
    await expect(timed.exchange(url, own, controller.signal)).rejects.toMatchObject({
      ...failed("stopped"),
      cause: { message: "stopped" },
    });
    await expect(timed.forget(url, "b", controller.signal)).rejects.toMatchObject(failed("stopped"));
  });

  test("with a response of 512 KiB, and leaves no timer", async () => {
    answers(200, JSON.stringify(own).padEnd(HEARTBEAT_ANSWER_MAX_BYTES));
    expect(await timed.exchange(url, own)).toEqual(own);
    expect(clock.pendingTimers).toBe(0);
  });

  test("at once if its client is closed", async () => {
    const closed = new NodeClient({ nodeSecret: () => "", authorities: undefined });
    await closed.close();
    await expect(closed.exchange(url, own)).rejects.toMatchObject(failed("destroyed"));
  });
});

describe("forget", () => {
  test("names the member, sends the derived secret, and says that the request must not be forwarded", async () => {
    let seen: unknown[] = [];
    answer = (req, res, body) => {
      seen = [req.method, req.url, req.headers["x-cask-cluster-secret"], JSON.parse(body)];
      res.end("forgotten\n");
    };
    await client.forget(url, "gone");
    expect(seen).toEqual(["POST", "/forget/", "derived-secret", { uuid: "gone", forwarded: true }]);
  });

  test("returns the message of a refusal", async () => {
    answers(400, { error: { code: "BAD_REQUEST", message: "gone is alive" } });
    await expect(client.forget(url, "gone")).rejects.toMatchObject(failed("answered 400: gone is alive"));
    answers(501, "no such route");
    await expect(client.forget(url, "gone")).rejects.toMatchObject(failed("answered 501: no such route"));
  });
});
