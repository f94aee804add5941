import { once } from "node:events";
import { ClientRequest, createServer, type IncomingMessage } from "node:http";
import type { AddressInfo } from "node:net";
import { PutObjectCommand } from "@aws-sdk/client-s3";
import { S3Target } from "../../src/backup/s3-target.ts";
import { NodeRequests } from "../../src/client/node-requests.ts";
import { MIB } from "../../src/core/limits.ts";
import { WriteState } from "../../src/replica/write-state.ts";
import { S3_TIMING, S3Connection } from "../../src/storage/s3/client.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";
import { streamOf, stub } from "../support/fakes/stub.ts";
import { unwired } from "../support/fakes/unwired.ts";

const PIECE_BYTES = 65_536;

let statusFor: (request: IncomingMessage) => number;
let endpoint: string;
const server = createServer((request, response) => {
  request.resume().on("end", () => {
    response.writeHead(statusFor(request), { etag: '"1"' });
    response.end(request.method === "POST" ? "<Result><UploadId>1</UploadId></Result>" : "");
  });
});
beforeAll(async () => {
  await once(server.listen(0, "127.0.0.1"), "listening");
  endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
});
beforeEach(() => {
  statusFor = () => 200;
  jest.replaceProperty(process, "env", { AWS_ACCESS_KEY_ID: "a", AWS_SECRET_ACCESS_KEY: "a" });
  jest.spyOn(Math, "random").mockReturnValue(0); // the SDK then retries at once
});
afterEach(() => jest.restoreAllMocks());
afterAll(() => server.close().closeAllConnections());

const newTarget = () =>
  new S3Target({ bucket: "backups", prefix: "", endpoint, region: "local", clock: { sleep: async () => undefined } });

test("a backup writes a large body in pieces, each of which restarts the socket's timeout", async () => {
  const write = jest.spyOn(ClientRequest.prototype, "write");
  await newTarget().put("a", streamOf(Buffer.alloc(MIB)));
  expect(write.mock.calls.map(([chunk]) => chunk.length)).toEqual(Array(16).fill(PIECE_BYTES));
});

test("a backup repeats only the part that an outage has hit", async () => {
  const parts: string[] = [];
  statusFor = ({ url = "" }) => {
    const part = /partNumber=(\d)/.exec(url)?.[1];
    if (part) parts.push(part);
    return part === "2" && parts.length < 8 ? 503 : 200;
  };
  await newTarget().put("a", streamOf(Buffer.alloc(8 * MIB + 1)));
  expect(parts.filter((part) => part === "1")).toHaveLength(1);
});

test("a backup deletes its lock although the provider limits the writes to one key", async () => {
  let count = 0;
  statusFor = () => (++count < 7 ? 429 : 204);
  await newTarget().delete("locks/a.json");
  expect(count).toBe(7);
});

test("the S3 backend gives up no upload that advances", async () => {
  const clock = new ManualClock();
  const place = { endpoint, forcePathStyle: true, credentials: { accessKeyId: "a", secretAccessKey: "a" } };
  const connection = new S3Connection(stub({ place, clock, timing: S3_TIMING, traffic: { requests: {} } }));
  // Each piece takes four seconds, whenever the real socket drains.
  const { write, emit } = ClientRequest.prototype;
  jest.spyOn(ClientRequest.prototype, "emit").mockImplementation(function (this: ClientRequest, ...args) {
    return args[0] !== "drain" && emit.apply(this, args);
  });
  jest.spyOn(ClientRequest.prototype, "write").mockImplementation(function (this: ClientRequest, ...args) {
    write.apply(this, args);
    void clock.advance(4_000).then(() => emit.call(this, "drain"));
    return false;
  });
  const startMs = clock.nowMs();
  const command = new PutObjectCommand({ Bucket: "data", Key: "a", Body: Buffer.alloc(MIB) });
  const sending = connection.send({ kind: "write", bodyBytes: MIB, attempts: 1 }, (client, abortSignal) =>
    client.send(command, { abortSignal }),
  );
  await new WriteState(stub({ ...unwired().writes, backend: connection, clock })).durable(sending, MIB);
  expect(clock.nowMs() - startMs).toBeGreaterThan(2 * S3_TIMING.changeMs);
  connection.close();
});

test("the client library gives up no upload that advances, however large its chunks", async () => {
  const clock = new ManualClock();
  const fetch = async (_url: string, { body, signal }: RequestInit) => {
    for await (const { length } of body as unknown as AsyncIterable<Uint8Array>) await clock.advance(length);
    signal?.throwIfAborted();
    return new Response();
  };
  const request = { method: "PUT", body: () => streamOf(Buffer.alloc(MIB)), fetch, isRepeatable: false };
  expect((await new NodeRequests({ nodes: endpoint, clock }).send("/", request))?.ok).toBe(true);
});
