import { createHash } from "node:crypto";
import { Readable } from "node:stream";
import { crc32 } from "node:zlib";
import { decodeChunked } from "../../../../src/api/s3/content/aws-chunked.ts";
import { isPooled, releaseBuffer } from "../../../../src/core/memory/buffer-pool.ts";
import { Thread } from "../../../../src/core/threads/thread.ts";
import { poolFor } from "../../../../src/dht/replica/upload-buffers.ts";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { listOf } from "../../../conformance/steps.ts";
import { SeededRandom } from "../../../support/fakes/seeded-random.ts";
import { streamOf } from "../../../support/fakes/stub.ts";
import { until } from "../../../support/processes/processes.ts";
import {
  type Answered,
  dateOf,
  scopeOf,
  sendRaw,
  sendSigned,
  sha256,
  signedHeaders,
  signerOf,
} from "../../../support/s3/signed-request.ts";

const WRITER = { name: "writer", secret: "secret-of-writer" };
const CONTENT = Buffer.alloc(20_000, "0123456789");
const CRC = Buffer.from(crc32(CONTENT).toString(16).padStart(8, "0"), "hex").toString("base64");
const TRAILER = "x-amz-checksum-crc32";

let node: StartedNode;
let url = "";
beforeAll(async () => {
  node = await startNode({ CASK_S3_API_PORT: "0", CASK_ACCESS_KEYS: "writer:secret-of-writer:write" });
  url = node.s3Url;
  await sendSigned(url, { method: "PUT", path: "/docs" }, WRITER);
});
afterAll(() => node.stop());

interface Encoding {
  readonly kind: "UNSIGNED-PAYLOAD-TRAILER" | "AWS4-HMAC-SHA256-PAYLOAD" | "AWS4-HMAC-SHA256-PAYLOAD-TRAILER";
  readonly content?: Buffer;
  readonly chunkBytes?: number;
  readonly checksum?: string;
  readonly announcedBytes?: number;
  readonly change?: (encoded: string) => string;
}

/** Uploads the content as `/docs/a`, encoded in chunks. */
async function upload({
  kind,
  content = CONTENT,
  chunkBytes = 8_192,
  checksum = CRC,
  announcedBytes,
  change,
}: Encoding): Promise<Answered> {
  const hasTrailer = kind.endsWith("TRAILER");
  const date = dateOf(Date.now());
  const headers = signedHeaders(
    url,
    {
      method: "PUT",
      path: "/docs/a",
      headers: {
        "x-amz-content-sha256": `STREAMING-${kind}`,
        "x-amz-decoded-content-length": String(announcedBytes ?? content.length),
        ...(hasTrailer ? { "x-amz-trailer": TRAILER } : {}),
      },
    },
    WRITER,
    Date.parse(date.replace(/(....)(..)(..)T(..)(..)(..)Z/, "$1-$2-$3T$4:$5:$6Z")),
  );
  const sign = signerOf(WRITER.secret, date);
  let previous = /Signature=(\w+)/.exec(headers["authorization"] ?? "")?.[1] ?? "";
  const signed = (what: string, text: string) => {
    previous = sign(`AWS4-HMAC-SHA256-${what}\n${date}\n${scopeOf(date)}\n${previous}\n${text}`);
    return previous;
  };
  const pieces = Array.from({ length: Math.ceil(content.length / chunkBytes) }, (_piece, i) =>
    content.subarray(i * chunkBytes, (i + 1) * chunkBytes).toString(),
  );
  let encoded = "";
  for (const piece of [...pieces, ""]) {
    const signature = kind.includes("HMAC")
      ? `;chunk-signature=${signed("PAYLOAD", `${sha256("")}\n${sha256(piece)}`)}`
      : "";
    encoded += `${piece.length.toString(16)}${signature}\r\n${piece}${piece === "" ? "" : "\r\n"}`;
  }
  if (hasTrailer) encoded += `${TRAILER}:${checksum}\r\n`;
  if (hasTrailer && kind.includes("HMAC")) {
    encoded += `x-amz-trailer-signature:${signed("TRAILER", sha256(`${TRAILER}:${checksum}\n`))}\r\n`;
  }
  encoded += "\r\n";
  return sendRaw(url, { method: "PUT", path: "/docs/a", headers, body: change?.(encoded) ?? encoded });
}

const KINDS = ["UNSIGNED-PAYLOAD-TRAILER", "AWS4-HMAC-SHA256-PAYLOAD", "AWS4-HMAC-SHA256-PAYLOAD-TRAILER"] as const;

it.each(KINDS)("decodes %s", async (kind) => {
  const stored = await upload({ kind });
  expect(stored).toMatchObject({ status: 200, code: "" });
  expect(stored.headers["etag"]).toBe(`"${createHash("md5").update(CONTENT).digest("hex")}"`);
  if (kind.endsWith("TRAILER")) expect(stored.headers[TRAILER]).toBe(CRC);
  const read = await sendSigned(url, { method: "GET", path: "/docs/a" }, WRITER);
  expect(read.body).toBe(CONTENT.toString());
  await sendSigned(url, { method: "DELETE", path: "/docs/a" }, WRITER);
});

it.each<[string, string, Encoding]>([
  ["a wrong checksum at the end", "BadDigest", { kind: KINDS[0], checksum: "AAAAAA==" }],
  ["a malformed checksum at the end", "InvalidRequest", { kind: KINDS[0], checksum: "AAAA" }],
  [
    "a missing checksum at the end",
    "MalformedTrailerError",
    { kind: KINDS[0], change: (text) => text.replace(/x-amz.*\r\n/, "") },
  ],
  [
    "another trailer than announced",
    "MalformedTrailerError",
    { kind: KINDS[0], change: (text) => text.replace("crc32", "sha1") },
  ],
  [
    "16 trailers",
    "MalformedTrailerError",
    { kind: KINDS[0], change: (text) => text.replace("x-amz", `${"a:b\r\n".repeat(15)}$&`) },
  ],
  [
    "17 trailers",
    "IncompleteBody",
    { kind: KINDS[0], change: (text) => text.replace("x-amz", `${"a:b\r\n".repeat(16)}$&`) },
  ],
  ["fewer bytes than announced", "IncompleteBody", { kind: KINDS[0], announcedBytes: 20_001 }],
  ["more bytes than announced", "IncompleteBody", { kind: KINDS[0], announcedBytes: 19_999 }],
  ["small chunks in the middle", "InvalidChunkSizeError", { kind: KINDS[0], chunkBytes: 8_191 }],
  [
    "a chunk that is longer than it says",
    "IncompleteBody",
    { kind: KINDS[0], change: (text) => text.replace("2000", "1fff") },
  ],
  [
    "a chunk that is shorter than it says",
    "IncompleteBody",
    { kind: KINDS[0], change: (text) => text.replace("2000", "2001") },
  ],
  ["a size that is no number", "IncompleteBody", { kind: KINDS[0], change: (text) => text.replace("2000", "-1") }],
  ["a huge size", "IncompleteBody", { kind: KINDS[0], change: (text) => text.replace("2000", "ffffffffffff") }],
  ["an end in mid-chunk", "IncompleteBody", { kind: KINDS[0], change: (text) => text.slice(0, 9_000) }],
  [
    "an end before the trailers",
    "IncompleteBody",
    { kind: KINDS[0], change: (text) => text.slice(0, text.indexOf("x-amz")) },
  ],
  ["an endless line", "IncompleteBody", { kind: KINDS[0], change: () => "0".repeat(100_000) }],
  ["a changed byte", "SignatureDoesNotMatch", { kind: KINDS[1], change: (text) => text.replace("0123", "0124") }],
  [
    "a wrong chunk signature",
    "SignatureDoesNotMatch",
    { kind: KINDS[1], change: (text) => text.replace(/=[0-9a-f]{4}/, "=0000") },
  ],
  [
    "a chunk without signature",
    "IncompleteBody",
    { kind: KINDS[1], change: (text) => text.replace(/;chunk-signature=\w+/, "") },
  ],
  ["a changed trailer", "SignatureDoesNotMatch", { kind: KINDS[2], change: (text) => text.replace(CRC, "AAAAAA==") }],
  [
    "a trailer without signature",
    "IncompleteBody",
    { kind: KINDS[2], change: (text) => text.replace(/x-amz-trailer.*\r\n/, "") },
  ],
])("rejects %s with %s, and stores nothing", async (_what, code, encoding) => {
  expect(await upload(encoding)).toMatchObject({ code, status: code === "SignatureDoesNotMatch" ? 403 : 400 });
  expect((await sendSigned(url, { method: "HEAD", path: "/docs/a" }, WRITER)).status).toBe(404);
});

it("rejects chunks in the wrong order", async () => {
  const swapped = (text: string) => {
    const [first = "", second = "", ...rest] = text.split(/(?<=\r\n)(?=2000;)/);
    return [second, first, ...rest].join("");
  };
  expect(await upload({ kind: KINDS[1], change: swapped })).toMatchObject({ code: "SignatureDoesNotMatch" });
});

describe("a large body, which other threads hash", () => {
  const large = { kind: KINDS[1], content: Buffer.alloc(2 ** 21, "0123456"), chunkBytes: 65_536 };
  const send = (method: string) => sendSigned(url, { method, path: "/docs/a" }, WRITER);
  beforeAll(async () => {
    const ask = jest.spyOn(Thread.prototype, "ask");
    await until("a thread hashes", () =>
      upload(large).then(() => ask.mock.calls.some(([{ algorithm }]) => algorithm === "sha256")),
    );
    ask.mockRestore();
  });
  beforeEach(() => send("DELETE"));

  it.each([8_193, 65_536, 1_500_000])("is stored from chunks of %i bytes", async (chunkBytes) => {
    expect((await upload({ ...large, chunkBytes })).headers["etag"]).toBe(
      `"${createHash("md5").update(large.content).digest("hex")}"`,
    );
    expect(sha256((await send("GET")).bytes)).toBe(sha256(large.content));
  });

  it.each([0, 7, 8, 31, 32])("is not stored with a wrong signature in chunk %i", async (wrong) => {
    let number = 0;
    const change = (text: string) =>
      text.replaceAll(/=\w{64}/g, (right) => (number++ === wrong ? `=${"0".repeat(64)}` : right));
    expect(await upload({ ...large, change })).toMatchObject({ code: "SignatureDoesNotMatch" });
    expect((await send("HEAD")).status).toBe(404);
  });
});

describe("chunks that arrive byte by byte", () => {
  async function decode(text: string, sizeBytes: number) {
    const received = streamOf(...[...text].map((char) => Buffer.from(char)));
    const trailers = new Map<string, string>();
    const chunks = await Readable.from(
      decodeChunked(received, { signer: null, isSigned: false, sizeBytes, announced: ["b", "a"], trailers }),
    ).toArray();
    return [chunks.join(""), Object.fromEntries(trailers), (await received.next()).done];
  }

  it("may have one byte and trailers without CR, and are read to their end", async () => {
    expect(await decode("1\r\nx\r\n0\r\nA: 1\nb:2\n\n\r\n", 1)).toEqual(["x", { a: "1", b: "2" }, true]);
  });

  it("are refused if a small one is not the last, or if they end early", async () => {
    await expect(decode("1\r\nx\r\n1\r\n", 2)).rejects.toMatchObject({ code: "InvalidChunkSizeError" });
    await expect(decode("2\r\nx", 2)).rejects.toThrow("ended within a chunk");
  });
});

test.each([0, 1, 64])("decodes a large body wherever the network cuts it, with %i free buffers", async (free) => {
  const random = new SeededRandom(free + 1);
  const between = (min: number, max: number) => min + (Number.parseInt(random.hex(4), 16) % (max - min));
  const chunks = Array.from({ length: 100 }, () => Buffer.alloc(between(8_192, 30_000), `${random.hex(5)}\r\n`));
  const encoded = Buffer.from([...chunks, ""].map((data) => `${data.length.toString(16)}\r\n${data}\r\n`).join(""));
  const content = Buffer.concat(chunks);
  const packets: Uint8Array[] = [];
  for (let at = 0; at < encoded.length; at += packets.at(-1)!.length)
    packets.push(new Uint8Array(encoded.subarray(at, at + between(1, 2 ** between(1, 17)))));
  const taken = Array.from({ length: 64 - free }, () => poolFor(content.length).take());
  const options = { signer: null, isSigned: false, sizeBytes: content.length, announced: [], trailers: new Map() };
  const pieces = await listOf(decodeChunked(streamOf(...packets), options));
  expect([sha256(Buffer.concat(pieces)), pieces.every(isPooled)]).toEqual([sha256(content), free === 64]);
  for (const writer of taken) writer?.discard();
  for (const bytes of pieces) releaseBuffer(bytes);
});

it("stores an empty body that is encoded in chunks", async () => {
  const headers = { "x-amz-content-sha256": `STREAMING-${KINDS[0]}`, "x-amz-decoded-content-length": "0" };
  expect(
    await sendSigned(url, { method: "PUT", path: "/docs/empty", headers, body: "0\r\n\r\n" }, WRITER),
  ).toMatchObject({ status: 200, headers: { "x-amz-object-size": "0" } });
});

test.each([10, 12 * 2 ** 20])(
  "lets go of a refused body of %i bytes, so that its rest can be discarded",
  async (sizeBytes) => {
    const body = Readable.from([Buffer.from("no size\r\n"), Buffer.from("more")]);
    const options = { signer: null, isSigned: false, sizeBytes, announced: [], trailers: new Map() };
    await expect(decodeChunked(body, options).next()).rejects.toThrow("malformed");
    expect(body.destroyed).toBe(true);
  },
);
