import { Keyring } from "../../../src/dht/gossip/wire/encryption.ts";
import { EncryptionMode } from "../../../src/dht/gossip/wire/encryption-mode.ts";
import type { PacketMessage, StreamMessage } from "../../../src/dht/gossip/wire/messages.ts";
import { encodePacket, makeCompound } from "../../../src/dht/gossip/wire/packet-codec.ts";
import { StreamReader } from "../../../src/dht/gossip/wire/stream-codec.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import {
  hex,
  LZW_BOMB,
  type MalformedVector,
  malformedBytes,
  openMessages,
  VECTORS,
} from "../../support/gossip/gossip-vectors.ts";
import { compress } from "../../support/gossip/lzw-encoder.ts";
import { at } from "../../support/gossip/swim-under-test.ts";

const MIB = 1024 * 1024;

/**
 * Packets that cask rejects on purpose although Go accepts them. Packets that crash a Go process
 * are always rejected.
 */
const STRICTER: Readonly<Record<string, string>> = {
  "compound nested 5000 deep": "nesting is limited",
  "encrypted version 1 packet relabelled as version 0": "version 0 is rejected",
};

/** Messages with which Go's codec rejects data. All other messages are about the content. */
const CODEC_LOG = new RegExp(
  [
    "Failed to decode",
    "missing message type byte",
    "msg type .* not supported",
    "discarding (packet|stream)",
    "Decrypt packet failed",
    "invalid checksum",
    "truncated",
    "label header cannot be empty",
    "Failed to decompress",
    "Failed to read remote state",
    "Received invalid msgType",
    "failed to receive",
    "Failed to receive user message",
  ].join("|"),
);

interface Outcome {
  readonly messages: readonly (PacketMessage | StreamMessage)[];
  readonly refusals: readonly string[];
  /** Memory outside the JavaScript heap, where all bytes are. */
  readonly allocatedBytes: number;
}

/** cask has no labels. */
const MALFORMED = VECTORS.malformed.filter(({ receiver }) => receiver?.label === undefined);

const vectorsVia = (wanted: "packet" | "stream") =>
  MALFORMED.filter(({ via }) => via === wanted).map((vector) => [vector.name, vector] as const);

describe("a malformed packet has the same effect as in Go:", () => {
  test.each(vectorsVia("packet"))("%s", (_name, vector) => {
    const { messages, refusals, allocatedBytes } = openedBy(vector);
    expect(refusals.length > 0).toBe(mustRefuse(vector));
    if (!(vector.name in STRICTER)) expect(userTexts(messages)).toEqual(vector.result.delivered ?? []);
    expect(allocatedBytes).toBeLessThan(MIB);
  });
});

describe("a malformed stream has the same effect as in Go:", () => {
  test.each(vectorsVia("stream"))("%s", (_name, vector) => {
    const { messages, refusals, allocatedBytes } = readStream(keyringOf(vector), malformedBytes(vector));
    if (mustRefuse(vector) || vector.name === "encrypted, cut" || vector.name.startsWith("nothing, closed"))
      expect(messages).toEqual([]);
    else expect({ refusals, messages }).toEqual({ refusals: [], messages: [expect.anything()] });
    if (endsGo(vector)) expect(refusals).toHaveLength(1);
    expect(allocatedBytes).toBeLessThan(MIB);
  });

  const told = MALFORMED.filter(({ result }) => result.answerError && !/limit/.test(result.answerError));
  test.each(told.map((vector) => [vector.name, vector] as const))(
    "returns the error message that Go returns: %s",
    (_name, vector) => {
      expect(readStream(keyringOf(vector), malformedBytes(vector)).refusals).toEqual([
        expect.stringContaining(vector.result.answerError ?? ""),
      ]);
    },
  );
});

describe("decoding a packet uses at most 1 MiB for", () => {
  const random = new SeededRandom(1);
  const keyring = new Keyring([new Uint8Array(32), new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)]);
  const full = (bytes: number) => Buffer.alloc(bytes, 0x08);
  const compressions = compress(full(1_000));
  const many = (part: Uint8Array) =>
    makeCompound(Array(Math.min(255, Math.floor(65_000 / (part.length + 2)))).fill(part));
  const packets: [string, Keyring | null, Uint8Array][] = [
    ["a decompression bomb", null, LZW_BOMB],
    ["data just within the limit", null, compress(full(256 * 1024))],
    ["data that was compressed six times", null, [1, 2, 3, 4, 5, 6].reduce(compress, full(200_000))],
    ["many compressed messages", null, many(compressions)],
    ["many decompression bombs", null, many(compress(full(250_000)))],
    ["bytes as an array of numbers", null, Buffer.concat([hex("0281a75061796c6f6164dcfe00"), Buffer.alloc(0xfe00)])],
    ["a repeated key", null, Buffer.concat([hex("02de0fff"), ...Array(4_000).fill(hex("a75061796c6f6164a40a0b0c0d"))])],
    ["the largest packet, tried with three keys", keyring, Buffer.alloc(65_000, 1)],
    ["an encrypted packet", keyring, sealed(compress(full(256 * 1024)))],
  ];

  test.each(packets)("%s", (_name, keyring, bytes) => {
    expect(bytes.length).toBeLessThan(65_536);
    openedPacket(keyring, bytes); // first run: compiled code and pooled memory must not count
    expect(openedPacket(keyring, bytes).allocatedBytes).toBeLessThan(MIB);
  });

  function sealed(message: Uint8Array): Buffer {
    return encodePacket(keyring, [message], { crc: true }, random);
  }
});

function keyringOf({ receiver }: MalformedVector): Keyring | null {
  return receiver?.key ? new Keyring([hex(receiver.key)]) : null;
}

function endsGo({ result, resultOf054 }: MalformedVector): boolean {
  return [result, resultOf054].some((ended) => ended?.panic !== undefined || ended?.died !== undefined);
}

function mustRefuse(vector: MalformedVector): boolean {
  const refusedByGo = vector.result.log?.some((line) => CODEC_LOG.test(line)) ?? false;
  return refusedByGo || endsGo(vector) || vector.name in STRICTER;
}

/**
 * Decodes as the receiver in the vector does. A receiver that also accepts unencrypted packets
 * needs two codecs.
 */
function openedBy(vector: MalformedVector): Outcome {
  const bytes = malformedBytes(vector);
  if (vector.receiver?.gossipVerifyIncoming !== false) return openedPacket(keyringOf(vector), bytes);
  const mode = new EncryptionMode("accept", ["a secret"]);
  return measured((refusals) =>
    mode.decodePacket(bytes, at(2), ({ message }) => refusals.push(message)).map(({ message }) => message),
  );
}

function openedPacket(keyring: Keyring | null, bytes: Uint8Array): Outcome {
  return measured((refusals) => openMessages(keyring, bytes, ({ message }) => refusals.push(message)));
}

function readStream(keyring: Keyring | null, bytes: Uint8Array): Outcome {
  return measured(() => {
    const message = new StreamReader(keyring, "listener").push(bytes);
    return message ? [message] : [];
  });
}

function measured(read: (refusals: string[]) => (PacketMessage | StreamMessage)[]): Outcome {
  const refusals: string[] = [];
  let messages: (PacketMessage | StreamMessage)[] = [];
  const before = process.memoryUsage().arrayBuffers;
  try {
    messages = read(refusals);
  } catch (error) {
    expect(error).toMatchObject({ name: "Refused", reason: expect.any(String) });
    refusals.push((error as Error).message);
  }
  return { messages, refusals, allocatedBytes: process.memoryUsage().arrayBuffers - before };
}

function userTexts(messages: Outcome["messages"]): string[] {
  return messages.flatMap((message) => (message.type === "user" ? [Buffer.from(message.bytes).toString("hex")] : []));
}
