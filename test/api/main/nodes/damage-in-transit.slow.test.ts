import { once } from "node:events";
import { createServer, type IncomingMessage, request, type Server, type ServerResponse } from "node:http";
import { buffer } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import * as S3 from "@aws-sdk/client-s3";
import { MIB } from "../../../../src/core/limits.ts";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { freePorts } from "../../../support/processes/free-ports.ts";
import { hasJoined, SECRET, untilFormed } from "../../../support/processes/local-nodes.ts";
import { s3ClientFor } from "../../../support/s3/s3-client.ts";
import { bytesOf } from "../../../support/storage/store-blob.ts";

const Bucket = "films";
const CONTENT = bytesOf(3 * MIB);
const RANGE = `bytes=1000-${2 * MIB - 1}`;
const IN_RANGE = CONTENT.subarray(1000, 2 * MIB);

/** What the proxy in front of the holder does. `flipAt`: the position that it damages in the next replica. */
const network = { flipAt: null as number | null, keepsFlipping: false, hidesFrames: false };

let proxy: Server;
let holder: StartedNode;
let reader: StartedNode;
let s3: S3.S3Client;

async function forward(req: IncomingMessage, res: ServerResponse, port: number | undefined): Promise<void> {
  const headers = network.hidesFrames ? { ...req.headers, accept: "application/json" } : req.headers;
  const forwarded = req.pipe(request({ host: "127.0.0.1", port, method: req.method, path: req.url, headers }));
  const [response] = await once(forwarded, "response");
  const body = await buffer(response);
  if (network.flipAt !== null && body.length > MIB) {
    body[network.flipAt]! ^= 1;
    if (!network.keepsFlipping) network.flipAt = null;
  }
  res.writeHead(response.statusCode, response.headers).end(body);
}

beforeAll(async () => {
  const [proxyPort, holderPort, readerPort, holderGossip, readerGossip] = await freePorts(5);
  proxy = createServer((req, res) => forward(req, res, holderPort).catch(() => res.destroy()));
  await once(proxy.listen(proxyPort, "127.0.0.1"), "listening");
  const common = {
    CASK_CLUSTER_SECRET: SECRET,
    CASK_GOSSIP_PROFILE: "local",
    CASK_REPLICATION: "1",
    CASK_MAX_REPLICATION: "1",
    CASK_S3_API_PORT: "0",
  };
  holder = await startNode({
    ...common,
    CASK_UUID: "holder",
    CASK_PORT: String(holderPort),
    CASK_BASE_URL: `http://127.0.0.1:${proxyPort}`,
    CASK_GOSSIP_PORT: String(holderGossip),
    buckets: [Bucket],
  });
  reader = await startNode({
    ...common,
    CASK_UUID: "reader",
    CASK_PORT: String(readerPort),
    CASK_BASE_URL: `http://127.0.0.1:${readerPort}`,
    CASK_GOSSIP_PORT: String(readerGossip),
    CASK_NEIGHBORS: `http://127.0.0.1:${proxyPort}`,
    CASK_WRITEABLE: "false",
  });
  for (const { url } of [holder, reader]) while (!(await hasJoined(url, 1))) await sleep(10);
  await untilFormed([holder, reader]);
  s3 = s3ClientFor(reader.s3Url);
  await s3.send(new S3.PutObjectCommand({ Bucket, Key: "source", Body: CONTENT }));
});

beforeEach(() => {
  network.keepsFlipping = false;
  network.hidesFrames = false;
});

afterAll(async () => {
  s3.destroy();
  await reader.stop();
  await holder.stop();
  proxy.closeAllConnections();
  proxy.close();
});

async function download(Key: string, Range?: string): Promise<Buffer> {
  const { Body } = await s3.send(new S3.GetObjectCommand({ Bucket, Key, Range }));
  return Buffer.from(await Body!.transformToByteArray());
}

describe("if a bit flips on the way", () => {
  test.each([2, 100, MIB])("at byte %i, a range is still right", async (position) => {
    network.flipAt = position;
    expect((await download("source", RANGE)).equals(IN_RANGE)).toBe(true);
    expect(network.flipAt).toBeNull();
  });

  test("UploadPartCopy stores the right bytes", async () => {
    const { Key, UploadId } = await s3.send(new S3.CreateMultipartUploadCommand({ Bucket, Key: "copy" }));
    const upload = { Bucket, Key, UploadId };
    const source = { CopySource: `${Bucket}/source`, CopySourceRange: RANGE };
    network.flipAt = MIB;

    const { CopyPartResult } = await s3.send(new S3.UploadPartCopyCommand({ ...upload, ...source, PartNumber: 1 }));

    expect(network.flipAt).toBeNull();
    const Parts = [{ PartNumber: 1, ETag: CopyPartResult?.ETag }];
    await s3.send(new S3.CompleteMultipartUploadCommand({ ...upload, MultipartUpload: { Parts } }));
    expect((await download("copy")).equals(IN_RANGE)).toBe(true);
  });
});

test("a whole download is right although a bit flips in a frame", async () => {
  network.flipAt = MIB;
  expect((await download("source")).equals(CONTENT)).toBe(true);
  expect(network.flipAt).toBeNull();
});

test("a whole download without frames does not complete if a bit flips", async () => {
  network.hidesFrames = true;
  network.flipAt = MIB;
  network.keepsFlipping = true; // the reader asks again if the first answer is late
  await expect(download("source")).rejects.toThrow("aborted");
});

test("a range without frames is not passed on", async () => {
  network.hidesFrames = true;
  network.flipAt = MIB;
  const outcome = await download("source", RANGE).catch(() => null);
  expect(outcome === null || outcome.equals(IN_RANGE)).toBe(true);
});

test.each([
  ["a range", RANGE],
  ["a whole object", undefined],
])("UploadPartCopy stores no part if %s arrives damaged and without frames", async (_what, CopySourceRange) => {
  const { Key, UploadId } = await s3.send(new S3.CreateMultipartUploadCommand({ Bucket, Key: "unframed" }));
  const upload = { Bucket, Key, UploadId };
  const source = { CopySource: `${Bucket}/source`, CopySourceRange };
  network.hidesFrames = true;
  network.flipAt = MIB;
  network.keepsFlipping = true;

  await expect(s3.send(new S3.UploadPartCopyCommand({ ...upload, ...source, PartNumber: 1 }))).rejects.toThrow();

  const { Parts = [] } = await s3.send(new S3.ListPartsCommand(upload));
  expect(Parts).toEqual([]);
});
