import { once } from "node:events";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { type AddressInfo, connect, type Socket } from "node:net";
import { readDocument } from "../../../../src/api/http/transfer/read-body.ts";
import {
  holdMemory,
  holdPage,
  holdReplica,
  noteWork,
  openAccount,
  type Sender,
} from "../../../../src/api/http/transfer/request-memory.ts";
import { sendDocument } from "../../../../src/api/http/transfer/responses.ts";
import { SystemClock } from "../../../../src/core/async/clock.ts";
import { WAIT_MAX_MS } from "../../../../src/core/async/request-limit.ts";
import { MIB } from "../../../../src/core/limits.ts";
import { memorySizes, SMALLEST_BYTES, setBudget } from "../../../../src/core/memory/budget.ts";
import { containerRoomBytes } from "../../../../src/core/memory/container.ts";
import { MEASURE_EVERY_MS } from "../../../../src/core/memory/transfers.ts";
import { isPending } from "../../../support/fakes/stub.ts";

jest.mock("../../../../src/core/memory/container.ts", () => ({
  ...jest.requireActual("../../../../src/core/memory/container.ts"),
  containerRoomBytes: jest.fn(),
}));

let server: Server;

/** Lets a test skip time. It never goes back, because the module under test remembers times. */
let skippedMs = 0;
const { nowMs } = SystemClock.prototype;
jest.spyOn(SystemClock.prototype, "nowMs").mockImplementation(function (this: SystemClock) {
  return nowMs.call(this) + skippedMs;
});

function withRoom(bytes: number): void {
  jest.mocked(containerRoomBytes).mockReturnValue(bytes);
  skippedMs += MEASURE_EVERY_MS; // the last measurement must expire
}

beforeEach(async () => {
  setBudget(SMALLEST_BYTES);
  jest.mocked(containerRoomBytes).mockReturnValue(Number.POSITIVE_INFINITY);
  server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
});

afterEach(async () => {
  server.closeAllConnections();
  await new Promise((resolve) => server.close(resolve));
  setBudget(Number.POSITIVE_INFINITY);
});

/** Its client reads nothing. */
async function request(sender: Sender, body = "", declaredBytes = body.length) {
  const client: Socket = connect((server.address() as AddressInfo).port, "127.0.0.1").on("error", () => undefined);
  client.write(`POST / HTTP/1.1\r\nhost: x\r\ncontent-length: ${declaredBytes}\r\n\r\n${body}`);
  const [req, res] = (await once(server, "request")) as [IncomingMessage, ServerResponse];
  openAccount(req, res, () => sender);
  return { client, req, res };
}

/** Returns the wait of another request for the same allowance. */
async function rival(use: "document" | "page" | "upload", sender: Sender = "client") {
  const granted = holdMemory((await request(sender)).req, use, MIB) as Promise<unknown>;
  granted.catch(() => undefined);
  return { granted };
}

test("a document is charged until its response, long after it has arrived", async () => {
  const { req, res } = await request("client", "x".repeat(MIB));
  await readDocument(req, MIB, { readTimeoutMs: 60_000, clock: new SystemClock() });
  const { granted } = await rival("document");
  expect(await isPending(granted)).toBe(true);
  res.end();
  await granted;
});

test("small uploads wait once their copies would no longer be staged in memory", async () => {
  await holdMemory((await request("client")).req, "upload", memorySizes().stagedBytes);
  expect(await isPending((await rival("upload")).granted)).toBe(true);
});

test("work stays charged after its client has left", async () => {
  const { client, req, res } = await request("client");
  const work = Promise.withResolvers<void>();
  noteWork(req, work.promise);
  await holdMemory(req, "page", memorySizes().requestBytes);
  const { granted } = await rival("page");
  client.resetAndDestroy();
  await once(res, "close");
  expect(await isPending(granted)).toBe(true);
  work.resolve();
  await granted;
});

test("a request whose client leaves stops waiting", async () => {
  await holdMemory((await request("client")).req, "page", memorySizes().requestBytes);
  const { client, req } = await request("client");
  const waiting = holdPage(req, 1_000);
  client.resetAndDestroy();
  await expect(waiting).rejects.toMatchObject({ code: "OVERLOADED" });
});

test("strangers have a quarter of an allowance, and delay neither clients nor other uses", async () => {
  await holdMemory((await request("stranger")).req, "page", memorySizes().requestBytes / 4);
  expect(await isPending((await rival("page", "stranger")).granted)).toBe(true);
  expect(await isPending((await rival("page", "client")).granted)).toBe(false);
  expect(await isPending((await rival("document", "stranger")).granted)).toBe(false);
});

test("a large response is refused while others are unread, but a small one and a listing are not", async () => {
  const large = Buffer.alloc(64 * MIB);
  const first = await request("client");
  const second = await request("client");
  const small = await request("client");
  const listing = await request("client");
  await holdPage(listing.req, 1_000);
  sendDocument(first.res, 200, {}, large);
  expect(() => sendDocument(second.res, 200, {}, large)).toThrow("this node has no memory");
  expect(second.res.headersSent).toBe(false);
  sendDocument(small.res, 200, {}, "text");
  sendDocument(listing.res, 200, {}, large);
  const { granted } = await rival("page");
  expect(await isPending(granted)).toBe(true);
  listing.client.resume();
  await granted;
});

test("replicas from other nodes take turns only while the container has little room", async () => {
  const sender = await request("node");
  withRoom(100 * MIB);
  await holdMemory(sender.req, "largeReplica", memorySizes().requestBytes);
  const turn = holdReplica((await request("node")).req, 5 * MIB) as Promise<unknown>;
  expect(await isPending(turn)).toBe(true);
  const small = holdReplica((await request("node")).req, MIB) as Promise<unknown>;
  expect(await isPending(small)).toBe(false);

  withRoom(1_000 * MIB);
  expect(holdReplica((await request("node")).req, 5 * MIB)).toBeUndefined();
  sender.res.end();
  await turn;
});

test.each([
  [100, "goes on"],
  [50, "OVERLOADED"],
])("a replica that has waited in vain, with %d MiB of room: %s", async (roomMib, expected) => {
  withRoom(roomMib * MIB);
  await holdMemory((await request("node")).req, "largeReplica", memorySizes().requestBytes);
  const turn = holdReplica((await request("node")).req, 5 * MIB) as Promise<unknown>;
  skippedMs += WAIT_MAX_MS;
  const outcome = await turn.then(
    () => "goes on",
    ({ code }) => code,
  );
  expect(outcome).toBe(expected);
});

test("a silent sender loses its turn, unless this node has left bytes of its replica unread", async () => {
  withRoom(100 * MIB);
  const silent = await request("node", "", 5 * MIB);
  const unread = await request("node", "the first bytes", 5 * MIB);
  await once(unread.req, "readable");
  const claims = [silent, unread].map(({ req }) => holdReplica(req, 5 * MIB));
  await Promise.all(claims);
  await holdMemory((await request("node")).req, "largeReplica", memorySizes().requestBytes);

  // A claim that finds no room looks for stalled holders. The first look only notes how much they have sent.
  for (const rival of [await request("node"), await request("node")]) {
    skippedMs += 6_000;
    holdReplica(rival.req, 5 * MIB)?.catch(() => undefined);
    rival.res.destroy();
    await once(rival.res, "close");
  }
  expect([silent.req.destroyed, unread.req.destroyed]).toEqual([true, false]);
});
