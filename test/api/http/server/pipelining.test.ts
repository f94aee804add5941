import type { ServerResponse } from "node:http";
import { PipelinedRequests } from "../../../../src/api/http/server/pipelining.ts";
import { FastPathServer } from "../../../support/fakes/fast-path-server.ts";
import { stub } from "../../../support/fakes/stub.ts";
import { RawClient } from "../../../support/processes/raw-client.ts";

let server: FastPathServer;
let responses: ServerResponse[];
let arrived: () => void;

beforeEach(async () => {
  responses = [];
  arrived = () => undefined;
  const handler = (_req: unknown, res: ServerResponse) => {
    responses.push(res);
    arrived();
  };
  server = await new FastPathServer({ hasFastPath: false, handler }).start();
});
afterEach(() => server.stop());

function get(path: string): string {
  return `GET ${path} HTTP/1.1\r\nhost: x\r\n\r\n`;
}

async function untilHandled(count: number): Promise<void> {
  while (responses.length < count) {
    await new Promise<void>((resolve) => {
      arrived = resolve;
    });
  }
}

test("handles a pipelined request only after the response to the one before it was sent", async () => {
  const client = await RawClient.at(server.port);
  await server.sendPiece(client, get("/1") + get("/2") + get("/3"));
  for (const number of [1, 2, 3]) {
    await untilHandled(number);
    await new Promise((resolve) => setImmediate(resolve));
    expect(server.handled).toEqual(["GET /1", "GET /2", "GET /3"].slice(0, number));
    responses[number - 1]?.end(`${number}`);
    expect((await client.answer())?.status).toBe(200);
  }
});

test("a pipelined request does not inherit the timeout of the response before it", async () => {
  const client = await RawClient.at(server.port);
  await server.sendPiece(client, get("/1") + get("/2"));
  await untilHandled(1);
  responses[0]?.setTimeout(3_600_000).end();
  await untilHandled(2);
  expect(responses[1]?.req.socket.timeout).toBe(0);
  responses[1]?.end();
});

test("does not handle requests whose client has gone", async () => {
  const client = await RawClient.at(server.port);
  await server.sendPiece(client, get("/1") + get("/2"));
  await untilHandled(1);
  const closed = new Promise((resolve) => responses[0]?.once("close", resolve));
  client.socket.resetAndDestroy();
  await closed;
  await new Promise((resolve) => setImmediate(resolve));
  expect(server.handled).toEqual(["GET /1"]);
});

test("disconnects a client that sends over a thousand requests without reading a response", async () => {
  const client = await RawClient.at(server.port);
  client.send(get("/").repeat(1_002));
  await client.closed;
  expect(server.handled).toHaveLength(1);
});

test("a thousand requests may wait for the current response", () => {
  const requests = new PipelinedRequests(() => undefined);
  const socket = { destroy: jest.fn() };
  const arrive = () => requests.handle(stub({ socket, headers: {}, rawHeaders: [] }), stub({ once: () => undefined }));
  for (let i = 0; i <= 1_000; i++) arrive();
  expect(socket.destroy).not.toHaveBeenCalled();
  arrive();
  expect(socket.destroy).toHaveBeenCalled();
});

test("the refusal of a malformed request never becomes part of the body before it", async () => {
  const client = await RawClient.at(server.port);
  let received = "";
  client.socket.on("data", (chunk) => {
    received += chunk;
  });
  await server.sendPiece(client, get("/1"));
  await untilHandled(1);
  responses[0]?.writeHead(200, { "content-length": 20 }).write("half of it");
  client.send("no request\r\n\r\n");
  await client.closed;
  expect(received).toMatch(/\r\n\r\nhalf of it$/);
});
