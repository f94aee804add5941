import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { type Clock, SystemClock } from "../../../src/core/async/clock.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { HttpPeer } from "../../../src/dht/peer/http-peer.ts";
import type { BlobBody, BlobSource, ByteRange } from "../../../src/dht/peer/peer.ts";
import { answeringChallenges } from "../../../src/dht/peer/proof.ts";

export const BYTES = Buffer.from("what the other node has");
export const KEY = keyOfBytes(BYTES);
export const UUID = "the-other-node";
const NODE_SECRET = "derived";

export type Handler = (req: IncomingMessage, res: ServerResponse) => void;
export type Headers = Record<string, string>;

/** An HTTP server in place of another node, and peers that send requests to it. */
export class OtherNode {
  handler: Handler = () => undefined;
  readonly requests: IncomingMessage[] = [];
  private readonly peers: HttpPeer[] = [];
  private readonly server = createServer(
    answeringChallenges(
      (req, res) => {
        this.requests.push(req);
        this.handler(req, res);
      },
      () => [NODE_SECRET],
    ),
  );

  /** Starts the server before all tests of a file, and stops it after them. */
  constructor() {
    beforeAll(async () => {
      this.server.listen(0, "127.0.0.1");
      await once(this.server, "listening");
    });
    beforeEach(() => {
      this.requests.length = 0;
    });
    afterEach(async () => {
      await Promise.all(this.peers.splice(0).map((each) => each.close()));
    });
    afterAll(() => {
      this.server.closeAllConnections();
      this.server.close();
    });
  }

  readonly peer = (clock?: Clock, prefix?: string): HttpPeer =>
    this.peerAt((this.server.address() as AddressInfo).port, clock, prefix);

  readonly peerAt = (port: number, clock: Clock = new SystemClock(), prefix = ""): HttpPeer => {
    const baseUrl = `http://127.0.0.1:${port}${prefix}`;
    const made = new HttpPeer({
      uuid: UUID,
      baseUrl,
      nodeSecret: () => NODE_SECRET,
      authorities: undefined,
      clock,
    });
    this.peers.push(made);
    return made;
  };
}

export const source: BlobSource = {
  sizeBytes: BYTES.length,
  async *read() {
    yield BYTES.subarray(0, 5);
    yield BYTES.subarray(5);
  },
};

export function answer(res: ServerResponse, status: number, headers: Headers = {}, body: Buffer | string = ""): void {
  res.writeHead(status, { "content-length": Buffer.byteLength(body), "x-cask-node": UUID, ...headers }).end(body);
}

export function error(res: ServerResponse, status: number, code: string): void {
  answer(res, status, { "content-type": "application/json" }, JSON.stringify({ error: { code, message: "told to" } }));
}

export async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise(setImmediate);
}

export async function getBody(from: HttpPeer, range?: ByteRange): Promise<BlobBody> {
  const body = await from.get(KEY, range);
  if (!body) throw new Error("absent");
  return body;
}
