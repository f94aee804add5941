import { once } from "node:events";
import { ClientRequest, createServer, IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { PassThrough, Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { AbortMultipartUploadCommand, PutObjectCommand, S3Client, UploadPartCommand } from "@aws-sdk/client-s3";
import { S3Target } from "../../../src/cli/backup/targets/s3-target.ts";
import { NodeRequests } from "../../../src/client/node-requests.ts";
import { MIB } from "../../../src/core/limits.ts";
import { WriteState } from "../../../src/dht/replica/write-state.ts";
import { S3_TIMING, S3Connection } from "../../../src/dht/storage/s3/client.ts";
import { listOf } from "../../conformance/steps.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { isPending, streamOf, stub } from "../../support/fakes/stub.ts";
import { IDLE } from "../../support/fakes/unwired.ts";

const PIECE_BYTES = 65_536;
const LAST_PAGE = "<IsTruncated>false</IsTruncated><Contents><Key>a</Key></Contents>";

let statusFor: (request: IncomingMessage) => number;
let sendBody: (request: IncomingMessage, response: ServerResponse) => unknown;
let endpoint: string;
const server = createServer((request, response) => {
  request.resume().on("end", () => {
    response.writeHead(statusFor(request), { etag: '"1"' });
    sendBody(request, response);
  });
});
beforeAll(async () => {
  await once(server.listen(0, "127.0.0.1"), "listening");
  endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
});
beforeEach(() => {
  statusFor = () => 200;
  sendBody = sendAtOnce;
  jest.replaceProperty(process, "env", { AWS_ACCESS_KEY_ID: "a", AWS_SECRET_ACCESS_KEY: "a" });
});
afterEach(() => jest.restoreAllMocks());
afterAll(() => server.close().closeAllConnections());

function sendAtOnce(request: IncomingMessage, response: ServerResponse): void {
  response.end(request.method === "POST" ? "<Result><UploadId>1</UploadId><ETag>1</ETag></Result>" : "");
}

/** Lets the responses to these requests send 20 spaces, each followed by a pause, before their XML. */
function trickle(requestLine: RegExp, clock: ManualClock, pauseMs: number): void {
  let received = Promise.withResolvers<void>();
  const { emit } = IncomingMessage.prototype;
  jest.spyOn(IncomingMessage.prototype, "emit").mockImplementation(function (this: IncomingMessage, ...args) {
    if (args[0] === "data") received.resolve();
    return emit.apply(this, args);
  });
  sendBody = async (request, response) => {
    if (!requestLine.test(`${request.method} ${request.url}`)) return sendAtOnce(request, response);
    for (let count = 0; count < 20; count++) {
      received = Promise.withResolvers();
      response.write(" ");
      await received.promise;
      await clock.advance(pauseMs);
    }
    response.end(`<Result><ETag>1</ETag>${LAST_PAGE}</Result>`);
  };
}

/** Returns a target that retries without a pause. */
function newTarget(clock = new ManualClock()) {
  jest.spyOn(clock, "sleep").mockResolvedValue();
  return new S3Target({ bucket: "backups", prefix: "", endpoint, region: "local", clock });
}

describe("a backup's listing", () => {
  const truncated = (token: string) =>
    `<IsTruncated>true</IsTruncated><KeyCount>0</KeyCount><NextContinuationToken>${token}</NextContinuationToken>`;

  function listWith(first: string, further: string) {
    sendBody = ({ url = "" }, response) =>
      response.end(`<Result>${url.includes("continuation-token") ? further : first}</Result>`);
    return listOf(newTarget().list(""));
  }

  test("continues after an empty page", async () => {
    expect(await listWith(truncated("t"), LAST_PAGE)).toEqual(["a"]);
  });

  test("fails at a truncated page without a token", async () => {
    await expect(listWith(truncated(""), "")).rejects.toThrow("is incomplete");
  });

  test("fails if the server repeats a token", async () => {
    await expect(listWith(truncated("t"), truncated("t"))).rejects.toThrow("does not advance");
  });
});

test("a backup tries a request five times", async () => {
  statusFor = jest.fn(() => 503);
  await expect(newTarget().exists("a")).rejects.toThrow("503");
  expect(statusFor).toHaveBeenCalledTimes(5);
});

test("a backup gives up a hung part within six minutes, and removes the other parts", async () => {
  const clock = new ManualClock();
  const hang = jest.fn(async (signal: AbortSignal) => {
    await once(signal, "abort");
    throw new Error("aborted");
  });
  const answer = async (command: object, { abortSignal }: { abortSignal: AbortSignal }) =>
    command instanceof UploadPartCommand && command.input.PartNumber === 1
      ? hang(abortSignal)
      : { UploadId: "1", ETag: "1" };
  const send = jest.spyOn(S3Client.prototype, "send").mockImplementation(answer as never);

  const upload = newTarget(clock).put("a", streamOf(Buffer.alloc(8 * MIB + 1)));
  while (await isPending(upload)) await clock.advance(hang.mock.calls.length > 0 ? 10_000 : 0);

  await expect(upload).rejects.toThrow("no response within");
  expect(hang).toHaveBeenCalledTimes(3);
  expect(clock.nowMs()).toBeLessThan(6 * 60_000);
  expect(send.mock.lastCall?.[0]).toBeInstanceOf(AbortMultipartUploadCommand);
});

test("a backup waits for a multipart completion as long as the server sends spaces", async () => {
  const clock = new ManualClock();
  trickle(/^POST .*uploadId=/, clock, 50_000);
  await newTarget(clock).put("a", streamOf(Buffer.alloc(8 * MIB + 1)));
  expect(clock.nowMs()).toBeGreaterThan(15 * 60_000);
});

test("a backup gives up no listing that advances", async () => {
  const clock = new ManualClock();
  trickle(/^GET /, clock, 50_000);
  expect(await Readable.from(newTarget(clock).list("")).toArray()).toEqual(["a"]);
});

test("a backup gives up a listing that stalls for a minute", async () => {
  const clock = new ManualClock();
  trickle(/^GET /, clock, 60_000);
  await expect(Readable.from(newTarget(clock).list("")).toArray()).rejects.toThrow("no response within");
});

test("a backup that is stopped does not wait for the end of a listing", async () => {
  const stopping = new AbortController();
  const reason = new Error("stopped");
  sendBody = (_request, response) => response.write(" ", () => stopping.abort(reason));
  const place = { bucket: "backups", prefix: "", endpoint, region: "local" };
  const target = new S3Target({ ...place, clock: new ManualClock(), signal: stopping.signal });
  await expect(Readable.from(target.list("")).toArray()).rejects.toBe(reason);
});

test("a restore continues a download that has been silent for a minute", async () => {
  const clock = new ManualClock();
  const stalled = new PassThrough();
  stalled.write("ab");
  const send = jest
    .spyOn(S3Client.prototype, "send")
    .mockResolvedValueOnce({ Body: stalled, ContentLength: 4, ETag: "1" } as never)
    .mockResolvedValueOnce({
      Body: Readable.from([Buffer.from("cd")]),
      ContentRange: "bytes 2-3/4",
      ContentLength: 2,
      ETag: "1",
    } as never);

  const download = text((await newTarget(clock).get("a"))!);
  await clock.advance(0);
  await clock.advance(59_999);
  expect(await isPending(download)).toBe(true);
  await clock.advance(1);

  expect(await download).toBe("abcd");
  expect(send.mock.lastCall?.[0].input).toMatchObject({ Range: "bytes=2-3", IfMatch: "1" });
});

test("a backup repeats a request that was refused for clock skew", async () => {
  jest
    .spyOn(S3Client.prototype, "send")
    .mockRejectedValueOnce({ $metadata: { httpStatusCode: 403, clockSkewCorrected: true } } as never)
    .mockResolvedValueOnce({ ContentLength: 0, ETag: "1" } as never);
  expect(await newTarget().exists("a")).toBe(true);
});

test("a backup writes a large body in pieces, each of which restarts the timeout", async () => {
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
  await new WriteState(stub({ ...IDLE.writes, backend: connection, clock })).durable(sending, MIB);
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
