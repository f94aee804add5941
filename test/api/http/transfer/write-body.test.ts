import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { SEND_THREADS } from "../../../../src/api/http/transfer/send-threads.ts";
import { send } from "../../../../src/api/http/transfer/serve-content.ts";
import { CaskError } from "../../../../src/core/errors.ts";
import { keyOfBytes } from "../../../../src/core/key.ts";
import { MIB } from "../../../../src/core/limits.ts";
import { silentLogger } from "../../../../src/core/log.ts";
import { Get } from "../../../../src/dht/blobs/get.ts";
import type { BlobBody, ByteRange } from "../../../../src/dht/peer/peer.ts";
import { firstBytes, type Opened } from "../../../../src/dht/replica/opened.ts";
import { FakePeer } from "../../../support/fakes/fake-peer.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";
import { NO_EPOCHS } from "../../../support/fakes/no-epochs.ts";
import { stub } from "../../../support/fakes/stub.ts";
import { viewOf } from "../../../support/fakes/views.ts";

const BLOB = randomBytes(40 * MIB);
const KEY = keyOfBytes(BLOB);
const READABLE_BYTES = 2 * MIB;
const FOOTER_BYTES = 100;

afterEach(() => jest.restoreAllMocks());

async function* readFailingDisk({ start }: ByteRange): AsyncGenerator<Uint8Array> {
  if (start < READABLE_BYTES) yield BLOB.subarray(start, READABLE_BYTES);
  throw new CaskError("STORAGE_FAILED", "the disk hangs");
}

async function download(opened: Opened, onResponse: (res: ServerResponse) => void = () => undefined): Promise<Buffer> {
  const headers = { "content-length": opened.sizeBytes, connection: "close" };
  const server = createServer((_, res) => {
    onResponse(res);
    void send(res, { opened, status: 200, headers, stallMs: 30_000 });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  try {
    const response = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
    return Buffer.from(await response.arrayBuffer());
  } finally {
    server.close();
  }
}

test("a download tries a failing disk once in a thread and once on the main thread, then stays with another node", async () => {
  const own = new FakePeer("n0");
  const other = new FakePeer("n1");
  other.blobs.set(KEY, BLOB);
  const getAtOther = jest.spyOn(other, "get");
  const readOnMainThread = jest.fn(readFailingDisk);
  own.get = jest.fn(
    async (_key, range = { start: 0, end: BLOB.length - 1 }): Promise<BlobBody> => ({
      sizeBytes: BLOB.length,
      isVerified: true,
      chunks: readFailingDisk(range),
      file: {
        key: KEY,
        sizeBytes: BLOB.length,
        fingerprints: new Uint8Array(),
        borrow: (use) => use(-1),
        read: readOnMainThread,
      },
      close: () => undefined,
      hashed: async () => undefined,
    }),
  );
  jest.spyOn(SEND_THREADS, "canSendTo").mockReturnValue(true);
  const sendInThread = jest.spyOn(SEND_THREADS, "send").mockImplementation(async (socket, _file, { start }) => {
    const readable = BLOB.subarray(start, READABLE_BYTES);
    await new Promise((resolve) => socket.write(readable, resolve));
    return { sentBytes: readable.length, nextBytes: null };
  });
  const view = viewOf({ peers: [own, other], replication: 2 });
  const get = new Get(
    stub({
      epochs: NO_EPOCHS,
      view: () => view,
      readOwn: async () => null,
      mayBeHere: () => true,
      onFetched: jest.fn(),
      clock: new ManualClock(),
      log: silentLogger(),
    }),
  );
  const content = BLOB.subarray(0, -FOOTER_BYTES);

  const received = await download(firstBytes(await get.open(KEY), content.length));

  expect(received.equals(content)).toBe(true);
  expect(getAtOther.mock.calls.map(([, range]) => range)).toEqual([{ start: READABLE_BYTES, end: content.length - 1 }]);
  expect(own.get).toHaveBeenCalledTimes(1);
  expect(sendInThread).toHaveBeenCalledTimes(1);
  expect(readOnMainThread).toHaveBeenCalledTimes(1);
});

test("a response has ended when its client has the last byte, even if the stream has not", async () => {
  const streamEnd = Promise.withResolvers<void>();
  async function* chunks() {
    yield BLOB.subarray(0, MIB);
    await streamEnd.promise;
  }
  let response: ServerResponse | undefined;

  await download({ kind: "stream", sizeBytes: MIB, chunks: chunks(), close: () => undefined }, (res) => {
    response = res;
  });

  expect(response?.writableEnded).toBe(true);
  streamEnd.resolve();
});
